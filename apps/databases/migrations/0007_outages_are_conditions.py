"""Keeps only an open outage's start on its source. Ended outages are conditions."""

from django.db import migrations

CLEAR_ENDED = "UPDATE databases_schemasource SET unreachable_since = NULL WHERE recovered_at IS NOT NULL"


class Migration(migrations.Migration):
    dependencies = [("databases", "0006_migration_exemptions"), ("health", "0016_open_signal_conditions")]
    operations = [
        migrations.RunSQL([CLEAR_ENDED, "SET CONSTRAINTS ALL IMMEDIATE"], migrations.RunSQL.noop),
        migrations.RemoveField("schemasource", "recovered_at"),
    ]
