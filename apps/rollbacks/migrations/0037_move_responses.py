"""Move `EnvironmentResponse` into this app, so that its advice can read it. Its table stays."""

from django.db import migrations

from apps.timeline.migration_operations import MoveModel, UpdateModelState


class Migration(migrations.Migration):
    dependencies = [("rollbacks", "0036_state_labels"), ("detection", "0023_after_switch_commands")]
    operations = [UpdateModelState(MoveModel("detection", "EnvironmentResponse"))]
