"""Registers this app's callbacks with the hooks and signals of other modules."""

from apps.accounts.sessions import register_credential_revoker
from apps.webhooks import lifecycle

register_credential_revoker(lifecycle.disable_owned_endpoints)
