"""Registers this app's callbacks with other apps' hooks, and imports the modules that declare its event handlers."""

from apps.accounts.authentication import register_credential_revoker
from apps.webhooks import lifecycle, outbox

register_credential_revoker(lifecycle.disable_owned_endpoints)
