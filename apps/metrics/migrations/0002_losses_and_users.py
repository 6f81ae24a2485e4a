"""What a team aims at for losses and for affected users."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [("figures", "0001_targets")]
    operations = [
        migrations.AddField("targets", "loss_percent", models.FloatField(null=True)),
        migrations.AddField("targets", "affected_percent", models.FloatField(null=True)),
    ]
