"""Registers this app's callbacks with other apps' hooks, and imports the modules that declare its event handlers."""

from apps.approvals.requests import register_decision_handlers
from apps.incidents.follow_ups import register_follow_up_source
from apps.incidents.lifecycle import register_instruction_withdrawer, register_merge_check, register_merge_handler
from apps.providers.connections import hook_received
from apps.status_pages import merged_instructions, removed_references
from apps.status_pages.maintenance import approval as maintenance_approval
from apps.status_pages.subscribers import mailing, maintenance_notifications, start_notices, subscriptions
from apps.status_pages.updates import (
    approval,
    auto_rollback_updates,
    deadline,
    follow_ups,
    instructions,
    posting,
    resolution,
    schedule,
)

register_decision_handlers(approval.UPDATE_REQUEST_KIND, granted=approval.publish_approved, facts=approval.list_facts)
register_decision_handlers(
    maintenance_approval.KIND,
    granted=maintenance_approval.publish_approved,
    facts=maintenance_approval.list_facts,
)
register_instruction_withdrawer(instructions.withdraw_on_resolution)
register_merge_handler(deadline.transfer_update_deadline)
register_merge_check(merged_instructions.describe_lost_instructions, is_blocking=False)
register_follow_up_source(posting.iter_commitments)
hook_received.connect(mailing.handle_webhook)
