"""Runs that ended earlier keep NULL, and their effects are derived from their plan and steps when they are read."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [("rollbacks", "0029_assistant_proposals")]
    operations = [migrations.AddField("rollback", "effects", models.JSONField(null=True))]
