"""The portal's own workload identity: OIDC tokens that its platform writes to files that the operator names."""

from __future__ import annotations

import os
from pathlib import Path

from rollback_portal.sdk.api_client import AccessDeniedError
from rollback_portal.sdk.contract import ConnectionConfig, ErrorCategory, ErrorCause

DENIED = ErrorCause(ErrorCategory.CREDENTIALS)


def read_identity_token(access: ConnectionConfig, variable: str) -> str:
    """Return the token in the file that the environment variable names. Raises AccessDeniedError.

    Send it only to the cloud's own token endpoint, directly: never to a URL or through a runner that users choose.
    """
    if not access.may_use_portal_identity:
        raise AccessDeniedError(
            "This organisation may not use the portal's cloud identity. Enter your own credentials, or ask the "
            "portal's operator to add the organisation to CLOUD_IDENTITY_ORGANISATIONS.",
            cause=DENIED,
        )
    path = os.environ.get(variable, "").strip()
    if not path:
        raise AccessDeniedError(f"The portal has no identity for this cloud: {variable} is not set.", cause=DENIED)
    try:
        return Path(path).read_text(encoding="ascii").strip()
    except OSError, ValueError:
        raise AccessDeniedError(f"The portal could not read the token file in {variable}.", cause=DENIED) from None
