"""Stores what a sample covered: assets and a sign-in."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [("health", "0009_smoke_tests")]
    operations = [
        migrations.AddField("verificationsample", "assets", models.JSONField(null=True)),
        migrations.AddField("verificationsample", "is_signed_in", models.BooleanField(default=False, db_default=False)),
    ]
