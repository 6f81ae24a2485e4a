"""Mark the part of a message that is rendered when it is sent. Messages that are already queued have none."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [("notifications", "0006_backfill_kinds")]
    operations = [migrations.AddField("notification", "state_text", models.TextField(blank=True, db_default=""))]
