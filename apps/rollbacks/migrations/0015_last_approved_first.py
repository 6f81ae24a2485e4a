"""The list of changes is in the order of their approval; with this index a page of it costs the same after years."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [("rollbacks", "0014_database_clock")]
    operations = [
        migrations.AddIndex(
            "rollback",
            models.Index(fields=["organisation", "-approved_at", "-id"], name="rollbacks_last_approved_first"),
        ),
    ]
