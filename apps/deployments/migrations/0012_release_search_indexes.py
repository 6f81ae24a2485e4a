"""Indexes for finding a release by a prefix of its version or commit."""

from django.db import migrations, models
from django.db.models.functions import Collate


class Migration(migrations.Migration):
    dependencies = [("deployments", "0011_deployment_already_live_at")]

    operations = [
        migrations.AddIndex(
            model_name="deployment",
            index=models.Index(models.F("organisation"), Collate("version", "C"), name="releases_by_version"),
        ),
        migrations.AddIndex(
            model_name="deployment",
            index=models.Index(models.F("organisation"), Collate("commit", "C"), name="releases_by_commit"),
        ),
    ]
