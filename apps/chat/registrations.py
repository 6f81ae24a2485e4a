"""Registers this app's callbacks with other apps' hooks, and imports the modules that declare its event handlers."""

from apps.accounts.authentication import register_credential_revoker
from apps.chat import incident_threads, role_mentions
from apps.chat.accounts import unlink_all_accounts
from apps.rollbacks.planning import register_mention_resolver

register_mention_resolver(role_mentions.resolve_step_mentions)  # resolves “@role” in run messages
register_credential_revoker(unlink_all_accounts)
