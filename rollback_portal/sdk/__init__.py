"""The adapter contract: what a provider plugin imports. It needs neither Django settings nor a database.

Subclass `Provider`, and implement the capability protocols that apply. Helpers are in the submodules: `outcomes`,
`http_client`, `webhook_signatures`, `check_support` and `shared`.
"""

from rollback_portal.sdk.api_client import AccessDeniedError, ApiClient
from rollback_portal.sdk.capabilities.app_manifest import AppManifest, SupportsAppManifest
from rollback_portal.sdk.capabilities.backups import Backup, SupportsBackups, SupportsHistoricalCounts
from rollback_portal.sdk.capabilities.chat import (
    Button,
    ChatInteraction,
    Message,
    Profile,
    SupportsChat,
    SupportsMentionByEmail,
)
from rollback_portal.sdk.capabilities.chat_channels import SupportsChannels
from rollback_portal.sdk.capabilities.chat_forms import SupportsDialogs
from rollback_portal.sdk.capabilities.discovery import DiscoveredResource, SupportsDiscovery
from rollback_portal.sdk.capabilities.hosting import (
    HostedDeployment,
    HostedDeployments,
    LiveRelease,
    ProductionPin,
    SupportsHosting,
    SupportsLiveAndPinned,
)
from rollback_portal.sdk.capabilities.inbound_events import (
    MessageReceipt,
    SupportsBounceReports,
    SupportsMessageReceipts,
    SupportsSocketEvents,
)
from rollback_portal.sdk.capabilities.variables import SupportsVariables, Variable, VariableChange
from rollback_portal.sdk.contract import (
    Action,
    ActionCall,
    AttemptContext,
    CallProgress,
    Check,
    CheckResult,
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
    ResolvedParameters,
    Reversibility,
    Risk,
    Verification,
    VerificationStatus,
    always_permitted,
)
from rollback_portal.sdk.webhook_signatures import WebhookScheme

__all__ = [
    "AccessDeniedError",
    "Action",
    "ActionCall",
    "ApiClient",
    "AppManifest",
    "AttemptContext",
    "Backup",
    "Button",
    "CallProgress",
    "ChatInteraction",
    "Check",
    "CheckResult",
    "ConnectionConfig",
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
    "Message",
    "MessageReceipt",
    "Observation",
    "ObservedState",
    "Outcome",
    "OutcomeKind",
    "Parameter",
    "ProductionPin",
    "Profile",
    "Provider",
    "ProviderError",
    "ResolvedParameters",
    "Reversibility",
    "Risk",
    "SupportsAppManifest",
    "SupportsBackups",
    "SupportsBounceReports",
    "SupportsChannels",
    "SupportsChat",
    "SupportsDialogs",
    "SupportsDiscovery",
    "SupportsHistoricalCounts",
    "SupportsHosting",
    "SupportsLiveAndPinned",
    "SupportsMentionByEmail",
    "SupportsMessageReceipts",
    "SupportsSocketEvents",
    "SupportsVariables",
    "Variable",
    "VariableChange",
    "Verification",
    "VerificationStatus",
    "WebhookScheme",
    "always_permitted",
]
