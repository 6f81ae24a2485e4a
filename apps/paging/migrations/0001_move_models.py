"""Move models into this app. Their tables stay."""

from django.db import migrations

from apps.timeline.migration_operations import MoveModel, UpdateModelState


class Migration(migrations.Migration):
    initial = True
    dependencies = [("chat", "0001_move_models")]
    operations = [
        UpdateModelState(
            MoveModel("communications", "Page"),
            MoveModel("communications", "LinkedIncident"),
        )
    ]
