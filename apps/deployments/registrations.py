"""Registers this app's callbacks with other apps' hooks, and imports the modules that declare its event handlers."""

from apps.accounts.dual_control import register_change_handler
from apps.deployments.freezes import lifting, shared_accounts
from apps.deployments.production import account_history, separation, shared_connections
from apps.deployments.services import lifecycle
from apps.providers.connections import AccountTracker, register_account_tracker

# Editing a connection can point it at another provider account. Record which accounts production has used,
# because a freeze also blocks other connections to them, and warn about such sharing.
register_account_tracker(AccountTracker(shared_accounts.track_connection_change, shared_connections.get_warnings))

# Reclassifying a provider account, a connection or an environment (in that order) as non-production needs a
# second person's approval.
register_change_handler(account_history.RELEASE_CHANGE_KIND, account_history.apply_approved_release)
register_change_handler(separation.SEPARATION_CHANGE_KIND, separation.apply_approved_separation)
register_change_handler(lifecycle.KIND_CHANGE_CONTROL, lifecycle.apply_approved_kind_change)
