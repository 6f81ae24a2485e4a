"""Move `Failure` into this app, so that incidents and rollbacks can read it. Its table stays."""

from django.db import migrations

from apps.timeline.migration_operations import MoveModel, UpdateModelState


class Migration(migrations.Migration):
    # `MoveModel` updates only the references that exist, so the one from `paging.Page` must come first.
    dependencies = [
        ("health", "0011_rounds_set_aside"),
        ("detection", "0023_after_switch_commands"),
        ("paging", "0005_failure_pages"),
    ]
    operations = [UpdateModelState(MoveModel("detection", "Failure"))]
