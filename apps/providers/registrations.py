"""Registers this app's callbacks with other apps' hooks, and imports the modules that declare its event handlers."""

from apps.accounts.dual_control import register_change_handler
from apps.people.users import register_erasure_blocker
from apps.providers.connections import credential_release, target_accounts
from apps.providers.runners import allowlist
from apps.providers.runners import lifecycle as runner_lifecycle

register_erasure_blocker(target_accounts.get_email_in_use_message)  # can block a person's erasure
register_change_handler(allowlist.WIDEN_ACTION, runner_lifecycle.apply_approved_environments)
register_change_handler(credential_release.RELEASE_ACTION, credential_release.apply_approved_release)
