"""Store which run's feature flags a run turns back on."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [("rollbacks", "0032_rollback_outcomes")]
    operations = [migrations.AddField("rollback", "restores_flags_of", models.UUIDField(null=True))]
