"""Sessions, re-authentication, the MFA policy, token secrets and limits on attempts."""

from apps.accounts.authentication.attempt_counter import claim_first_attempt, count_attempt, get_attempt_count
from apps.accounts.authentication.mfa_policy import (
    DISABLE_MFA_ACTION,
    PRIVILEGED_PERMISSIONS,
    apply_approved_mfa_disable,
    has_mfa,
    may_proceed_under_mfa_policy,
    set_mfa_required,
)
from apps.accounts.authentication.rate_limits import apply_rate_limit_status, get_client_ip
from apps.accounts.authentication.reauthentication import (
    ReauthenticationMethods,
    ReauthenticationRequiredError,
    complete_reauthentication,
    get_reauthentication_methods,
    get_safe_referer_path,
    has_recent_sign_in,
    may_enrol_first_factor,
    pop_pending_form,
    redirect_to_reauthentication,
    require_recent_sign_in,
    save_pending_form,
    store_sso_auth_time,
    store_sso_identification,
)
from apps.accounts.authentication.sessions import (
    SESSION_CREDENTIAL,
    TOKEN_CREDENTIAL,
    CredentialRevocation,
    describe_user_agent,
    end_other_sessions,
    is_signed_in,
    list_active_people,
    list_active_sessions,
    reclaim_account,
    record_account_event,
    register_credential_revoker,
    revoke_sessions,
    rotate_session_key,
    update_session_expiry,
)
from apps.accounts.authentication.token_format import ADMIN, APPROVE, READ, SCOPES, WRITE, generate_secret, hash_secret
