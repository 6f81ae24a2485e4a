"""Move models into this app. Their tables stay."""

from django.db import migrations

from apps.timeline.migration_operations import MoveModel, UpdateModelState


class Migration(migrations.Migration):
    initial = True
    dependencies = [("notifications", "0001_move_models")]
    operations = [
        UpdateModelState(
            MoveModel("communications", "Update"),
            MoveModel("communications", "PendingUpdate"),
            MoveModel("communications", "PublicUpdateWaiver"),
            MoveModel("communications", "Link"),
            MoveModel("communications", "Route"),
            MoveModel("communications", "Subscription"),
            MoveModel("communications", "SubscribedComponent"),
            MoveModel("communications", "NotifiedIncident"),
            MoveModel("communications", "NotifiedRecipient"),
            MoveModel("communications", "StatusPage"),
            MoveModel("communications", "Component"),
            MoveModel("communications", "StatusPageLogo"),
            MoveModel("communications", "DailyCheckSummary"),
            MoveModel("communications", "Maintenance"),
            MoveModel("communications", "MaintenanceComponent"),
            MoveModel("communications", "PendingMaintenance"),
        )
    ]
