"""Store a database's latest outage, recent changes and gate calls, and the version of a comparison's rules."""

from django.contrib.postgres.fields import ArrayField
from django.db import migrations, models

FIELDS = {
    "is_unreachable": models.BooleanField(default=False, db_default=False),
    "unreachable_since": models.DateTimeField(null=True),
    "recovered_at": models.DateTimeField(null=True),
    "recent_changes": models.JSONField(default=list, db_default=models.Value([], models.JSONField())),
    "gate_passed_at": models.DateTimeField(null=True),
    "gate_pass_count": models.PositiveSmallIntegerField(default=0, db_default=0),
    "gate_deployment_ids": ArrayField(models.UUIDField(), default=list, db_default=[]),
}


class Migration(migrations.Migration):
    dependencies = [("databases", "0001_schema_snapshots")]
    operations = [
        *(migrations.AddField("schemasource", name, field) for name, field in FIELDS.items()),
        migrations.AddField(
            "schemacomparison", "rules_version", models.PositiveSmallIntegerField(default=0, db_default=0)
        ),
    ]
