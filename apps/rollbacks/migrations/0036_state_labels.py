"""Use the shared status labels. The stored values do not change."""

from django.db import migrations, models

from apps.timeline.migration_operations import UpdateModelState

RUN_STATES = [
    ("awaiting_approval", "Waiting for approval"),
    ("queued", "Waiting"),
    ("running", "Running"),
    ("paused", "Paused"),
    ("cancelling", "Cancelling"),
    ("cancelled", "Cancelled"),
    ("needs_operator", "Action needed"),
    ("succeeded", "Succeeded"),
    ("failed", "Failed"),
    ("rejected", "Rejected"),
    ("expired", "Expired"),
    ("superseded", "Superseded"),
]
STAGE_STATES = [
    ("waiting", "Scheduled"),
    ("asking", "Running"),
    ("passed", "Passed"),
    ("failed", "Failed"),
    ("unknown", "Unknown"),
    ("superseded", "Superseded"),
]
ATTEMPT_STATES = [
    ("in_flight", "Running"),
    ("succeeded", "Accepted"),
    ("rejected", "Rejected"),
    ("not_sent", "Not sent"),
    ("ambiguous", "No conclusive response"),
    ("reconciled_applied", "Confirmed applied"),
    ("reconciled_not_applied", "Confirmed not applied"),
    ("conflict", "Outcome unknown"),
]


class Migration(migrations.Migration):
    dependencies = [("rollbacks", "0035_late_results")]
    operations = [
        UpdateModelState(
            *(
                migrations.AlterField(
                    model, "state", models.CharField(choices=choices, default=default, max_length=size)
                )
                for model, choices, default, size in (
                    ("rollback", RUN_STATES, "awaiting_approval", 20),
                    ("rollbackgroup", RUN_STATES, "awaiting_approval", 20),
                    ("followupstage", STAGE_STATES, "waiting", 12),
                    ("attempt", ATTEMPT_STATES, "in_flight", 24),
                )
            )
        )
    ]
