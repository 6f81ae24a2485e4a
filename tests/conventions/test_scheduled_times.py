"""Every column that schedules work is brought forward after the clock is set back."""

import re

from django.apps import apps
from django.db.models import DateTimeField

from apps.portal.database.scheduled_times import SCHEDULES

SCHEDULING_NAME = re.compile(r"next_.*|lease.*|wake_at|retry_at|.*due_at|.*_until")
UNCHANGED = {
    "accounts.Rotation.kept_until": "a calendar time",
    "approvals.ApprovalRequest.due_at": "a deadline that approvers were told",
    "approvals.PendingAcknowledgement.due_at": "a deadline that approvers were told",
    "checklists.Item.due_at": "a calendar time",
    "drills.DrillSchedule.next_run_at": "a calendar time",
    "incidents.Incident.next_update_at": "a published promise",
    "playbooks.Playbook.review_due_at": "a calendar time",
    "rollbacks.Attempt.retry_at": "only the holder of the run's lease may write an attempt",
    "rollbacks.Step.undo_until": "only the holder of the run's lease may write a step",
    "status_pages.Update.next_update_at": "a published promise",
    "timeline.ClockState.doubted_until": "every jump sets it",
}


def test_every_scheduling_column_has_a_rule():
    columns = {
        f"{model._meta.label}.{field.name}"
        for model in apps.get_models()
        for field in model._meta.local_concrete_fields
        if isinstance(field, DateTimeField) and not model._meta.proxy
    }
    listed = {f"{label}.{name}" for label, row in SCHEDULES.items() for name in (*row.polls, *row.timers, *row.leases)}
    scheduling = {column for column in columns if SCHEDULING_NAME.fullmatch(column.rpartition(".")[2])}

    assert listed <= columns
    assert scheduling - listed == set(UNCHANGED), "Update apps/portal/database/scheduled_times.py."
