from apps.providers.connections.ambient_credentials import list_ambient_credentials
from apps.providers.connections.availability import MAY_HAVE_UNAVAILABLE, get_availability, list_availability
from apps.providers.connections.changes import AccountTracker, register_account_tracker, select_uses
from apps.providers.connections.checking import ensure_checked, run_provider_check
from apps.providers.connections.cloud_identity import add_identity, get_external_id
from apps.providers.connections.config_files import get_setup_guide, import_config_file
from apps.providers.connections.credential_release import exposes_portal_identity
from apps.providers.connections.credentials import (
    CredentialsWithheldError,
    build_config,
    derive_fingerprint_key,
    get_withheld_reason,
    load_config,
    load_offline_config,
)
from apps.providers.connections.findings import (
    StoredFindings,
    get_expiry,
    list_names,
    parse_findings,
    serialize_findings,
)
from apps.providers.connections.lifecycle import add_connection, run_connection_check
from apps.providers.connections.rejections import get_visible_rejections
from apps.providers.connections.target_accounts import get_target_accounts
from apps.providers.connections.validate import clean_base_url, clean_fields, reject_shared_account, require_provider
from apps.providers.connections.webhooks import DeferredReply, get_webhook_url, hook_received
from apps.providers.encryption import DecryptionError, EncryptionKeysError, list_key_fingerprints
