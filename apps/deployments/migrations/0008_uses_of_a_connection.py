"""The first use of a connection is found at once, however many environments have it."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [("deployments", "0007_targets_at")]
    operations = [
        migrations.AddIndex(
            "environmentconnection", models.Index(fields=["connection", "id"], name="uses_of_a_connection")
        ),
    ]
