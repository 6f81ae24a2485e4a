"""Registers this app's callbacks with the hooks and signals of other modules."""

from apps.accounts.dual_control import register_change_handler
from apps.approvals.requests.lifecycle import register_decision_handlers
from apps.deployments import lifecycle
from apps.deployments.freezes import shared_accounts
from apps.deployments.production import account_history, host_polling, separation, shared_connections
from apps.deployments.releases import redeployment
from apps.deployments.targets import image_checks
from apps.providers.connections.changes import AccountTracker, register_account_tracker
from apps.providers.connections.webhooks import hook_received
from apps.timeline.audit_log import event_recorded

register_decision_handlers(redeployment.APPROVAL_KIND, granted=redeployment.on_granted, facts=redeployment.list_facts)

# Editing a connection can point it at another provider account. Record which accounts production has used,
# because a freeze also blocks other connections to them, and warn about such sharing.
register_account_tracker(AccountTracker(shared_accounts.track_connection_change, shared_connections.get_warnings))

# A webhook from a hosting provider triggers an immediate poll for the live release.
hook_received.connect(host_polling.handle_webhook, dispatch_uid="deployments.host_watch")

# Reclassifying a provider account, a connection or an environment (in that order) as non-production needs a
# second person's approval.
register_change_handler(account_history.RELEASE_CHANGE_KIND, account_history.apply_approved_release)
register_change_handler(separation.SEPARATION_CHANGE_KIND, separation.apply_approved_separation)
register_change_handler(lifecycle.KIND_CHANGE_CONTROL, lifecycle.apply_approved_kind_change)


event_recorded.connect(image_checks.on_event_recorded, dispatch_uid="deployments.image_checks")
