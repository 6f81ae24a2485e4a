"""Store the observed recovery of each environment, and the RTO that applied when the incident was resolved."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [("incidents", "0016_retained_assessments")]
    operations = [
        migrations.AddField("incident", "recovery_observations", models.JSONField(db_default={}, default=dict)),
        migrations.AddField("incident", "rto_minutes", models.PositiveIntegerField(null=True)),
    ]
