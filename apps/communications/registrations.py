"""Registers this app's callbacks with the hooks and signals of other modules."""

from apps.accounts.people.erasure import register_erasure_cleanup
from apps.accounts.sessions import register_credential_revoker
from apps.approvals.requests.lifecycle import register_decision_handlers
from apps.communications import removed_references
from apps.communications.chat import interactions, role_mentions
from apps.communications.chat.accounts import unlink_all_accounts
from apps.communications.maintenance import approval as maintenance_approval
from apps.communications.notifications import (
    dispatcher,
    erasure,
    failed_verifications,
    phone_reports,
)
from apps.communications.paging import chat_acknowledgement, lifecycle
from apps.communications.subscribers import mailing, subscriptions
from apps.communications.updates import approval, playbook_messages, posting
from apps.incidents.commitments import register_follow_up_source
from apps.incidents.merging import register_merge_handler
from apps.providers.connections.webhooks import hook_received
from apps.releases.verification.hooks import register_failure_handler
from apps.rollbacks.planning import approved_plan
from apps.timeline.audit_log import event_recorded

register_decision_handlers(approval.KIND, granted=approval.publish_approved, facts=approval.list_facts)
register_decision_handlers(
    maintenance_approval.KIND,
    granted=maintenance_approval.publish_approved,
    facts=maintenance_approval.list_facts,
)


approved_plan.register_mention_resolver(role_mentions.resolve_step_mentions)  # resolves “@role” in run messages

# Event receivers run after commit. Webhook receivers run once per delivery, in the transaction that accepts it.
event_recorded.connect(dispatcher.handle_event, dispatch_uid="communications.telling")
hook_received.connect(interactions.handle_webhook, dispatch_uid="communications.pressing")
hook_received.connect(chat_acknowledgement.handle_webhook, dispatch_uid="communications.paging")
hook_received.connect(mailing.handle_webhook, dispatch_uid="communications.mailing")
hook_received.connect(phone_reports.handle_webhook, dispatch_uid="communications.calling")


register_failure_handler(failed_verifications.notify_of_failure)
register_merge_handler(lifecycle.transfer_to_survivor)


register_merge_handler(posting.transfer_update_deadline)
register_follow_up_source(posting.iter_commitments)
register_follow_up_source(playbook_messages.iter_commitments)


event_recorded.connect(removed_references.on_event_recorded, dispatch_uid="communications.removed_references")
event_recorded.connect(subscriptions.on_event_recorded, dispatch_uid="communications.subscriptions")


register_erasure_cleanup(erasure.erase_contact_data)
register_credential_revoker(unlink_all_accounts)
