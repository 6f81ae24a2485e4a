"""The adapter contract: what a provider plugin imports. It needs neither Django settings nor a database.

Subclass `Provider`, and implement the capability protocols that apply. Helpers are in the submodules: `outcomes`,
`http_client`, `webhook_signatures`, `check_support` and `shared`.

In every module of this package, the names that it defines or lists in `__all__` are public unless they start with an
underscore. So are the members and parameters of those names. `tests/released` compares them with the latest release.
"""

from rollback_portal.sdk.api_client import AccessDeniedError, ApiClient
from rollback_portal.sdk.availability import Availability, AvailabilityResult, ManualProcedure
from rollback_portal.sdk.capabilities.app_manifest import AppManifest, SupportsAppManifest
from rollback_portal.sdk.capabilities.backups import Backup, SupportsBackups, SupportsHistoricalCounts
from rollback_portal.sdk.capabilities.catalogue import (
    CatalogueObject,
    CatalogueSnapshot,
    MigrationHistory,
    SupportsCatalogue,
)
from rollback_portal.sdk.capabilities.chat import (
    Button,
    ChatInteraction,
    Message,
    Profile,
    SupportsChannelIdentity,
    SupportsChat,
    SupportsMentionByEmail,
)
from rollback_portal.sdk.capabilities.chat_channels import SupportsChannels
from rollback_portal.sdk.capabilities.chat_forms import SupportsDialogs
from rollback_portal.sdk.capabilities.choices import Choice, SupportsChoices
from rollback_portal.sdk.capabilities.commits import (
    Commit,
    CommitComparison,
    CommitRange,
    PullRequest,
    SupportsCommitComparison,
    UnknownCommitError,
)
from rollback_portal.sdk.capabilities.config_files import ConfigFileError, SetupGuide, SupportsConfigFile
from rollback_portal.sdk.capabilities.discovery import DiscoveredResource, SupportsDiscovery
from rollback_portal.sdk.capabilities.hosting import (
    DependencyStatus,
    HostedDeployment,
    HostedDeployments,
    LiveRelease,
    ProcessStatus,
    ProductionPin,
    SupportsHosting,
    SupportsLiveAndPinned,
)
from rollback_portal.sdk.capabilities.images import ContainerImage, SupportsImageChecks
from rollback_portal.sdk.capabilities.inbound_events import (
    MessageReceipt,
    SupportsBounceReports,
    SupportsMessageReceipts,
    SupportsSocketEvents,
)
from rollback_portal.sdk.capabilities.variables import (
    SupportsVariables,
    Variable,
    VariableChange,
    fingerprint_variables,
)
from rollback_portal.sdk.contract import (
    Action,
    ActionCall,
    AttemptContext,
    Build,
    CallProgress,
    Check,
    CheckResult,
    CommandLine,
    ConnectionConfig,
    DestructivePreview,
    ErrorCategory,
    ErrorCause,
    Field,
    Finding,
    IdempotencyClass,
    Observation,
    ObservedState,
    Outcome,
    OutcomeKind,
    Parameter,
    Provider,
    ProviderError,
    RateLimit,
    ResolvedParameters,
    ResourceKind,
    Reversibility,
    Risk,
    ValueFormat,
    Verification,
    VerificationStatus,
    always_permitted,
)
from rollback_portal.sdk.timestamps import parse_timestamp
from rollback_portal.sdk.webhook_signatures import WebhookScheme

__all__ = [
    "AccessDeniedError",
    "Action",
    "ActionCall",
    "ApiClient",
    "AppManifest",
    "AttemptContext",
    "Availability",
    "AvailabilityResult",
    "Backup",
    "Build",
    "Button",
    "CallProgress",
    "CatalogueObject",
    "CatalogueSnapshot",
    "ChatInteraction",
    "Check",
    "CheckResult",
    "Choice",
    "CommandLine",
    "Commit",
    "CommitComparison",
    "CommitRange",
    "ConfigFileError",
    "ConnectionConfig",
    "ContainerImage",
    "DependencyStatus",
    "DestructivePreview",
    "DiscoveredResource",
    "ErrorCategory",
    "ErrorCause",
    "Field",
    "Finding",
    "HostedDeployment",
    "HostedDeployments",
    "IdempotencyClass",
    "LiveRelease",
    "ManualProcedure",
    "Message",
    "MessageReceipt",
    "MigrationHistory",
    "Observation",
    "ObservedState",
    "Outcome",
    "OutcomeKind",
    "Parameter",
    "ProcessStatus",
    "ProductionPin",
    "Profile",
    "Provider",
    "ProviderError",
    "PullRequest",
    "RateLimit",
    "ResolvedParameters",
    "ResourceKind",
    "Reversibility",
    "Risk",
    "SetupGuide",
    "SupportsAppManifest",
    "SupportsBackups",
    "SupportsBounceReports",
    "SupportsCatalogue",
    "SupportsChannelIdentity",
    "SupportsChannels",
    "SupportsChat",
    "SupportsChoices",
    "SupportsCommitComparison",
    "SupportsConfigFile",
    "SupportsDialogs",
    "SupportsDiscovery",
    "SupportsHistoricalCounts",
    "SupportsHosting",
    "SupportsImageChecks",
    "SupportsLiveAndPinned",
    "SupportsMentionByEmail",
    "SupportsMessageReceipts",
    "SupportsSocketEvents",
    "SupportsVariables",
    "UnknownCommitError",
    "ValueFormat",
    "Variable",
    "VariableChange",
    "Verification",
    "VerificationStatus",
    "WebhookScheme",
    "always_permitted",
    "fingerprint_variables",
    "parse_timestamp",
]
