"""Registers this app's callbacks with other apps' hooks, and imports the modules that declare its event handlers."""

from apps.accounts.authentication.sessions import register_credential_revoker
from apps.chat import incident_threads, interactions, role_mentions
from apps.chat.accounts import unlink_all_accounts
from apps.providers.connections.webhooks import hook_received
from apps.rollbacks.planning import approved_plan

approved_plan.register_mention_resolver(role_mentions.resolve_step_mentions)  # resolves “@role” in run messages
register_credential_revoker(unlink_all_accounts)
hook_received.connect(interactions.handle_webhook)
