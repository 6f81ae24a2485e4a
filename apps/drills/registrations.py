"""Registers this app's callbacks with other apps' hooks, and imports the modules that declare its event handlers."""

from apps.approvals.requests import register_decision_handlers
from apps.detection import pre_approvals
from apps.drills import lifecycle, reminders
from apps.drills.unattended import schedules
from apps.incidents.lifecycle import register_merge_check

# Unattended drills, which are approved in advance and then run on a schedule without an operator.
register_decision_handlers(
    schedules.APPROVAL_KIND,
    granted=pre_approvals.on_granted,
    rejected=schedules.on_rejected,
    expired=schedules.on_expired,
    facts=schedules.list_facts,
)

register_merge_check(lifecycle.get_merge_blocker)
