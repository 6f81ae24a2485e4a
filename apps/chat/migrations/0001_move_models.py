"""Move models into this app. Their tables stay."""

from django.db import migrations

from apps.timeline.migration_operations import MoveModel, UpdateModelState


class Migration(migrations.Migration):
    initial = True
    dependencies = [("status_pages", "0001_move_models")]
    operations = [
        UpdateModelState(
            MoveModel("communications", "LiveMessage"),
            MoveModel("communications", "MentionPolicy"),
            MoveModel("communications", "ChatGroup"),
            MoveModel("communications", "ChatSubmission"),
            MoveModel("communications", "IncidentChannel"),
        )
    ]
