"""Store the reviewed attempts of each part of a step, because each part numbers its attempts from 1."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [("rollbacks", "0018_causes")]

    operations = [migrations.AddField("step", "reviewed_attempts", models.JSONField(null=True))]
