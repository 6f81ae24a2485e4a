"""Store the fingerprints of the encryption keys that the portal runs with, which a backup must contain."""

from django.contrib.postgres.fields import ArrayField
from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [("rollbacks", "0033_flag_restorations")]
    operations = [
        migrations.AddField(
            "knownkeys", "configured_keys", ArrayField(models.CharField(max_length=64), default=list, db_default=[])
        )
    ]
