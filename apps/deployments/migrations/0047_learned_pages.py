"""Stores each live period's check of the learned pages, and whether a pass rests on a single page."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [("deployments", "0046_fix_blocks")]
    operations = [
        migrations.AddField("liveperiod", "pages", models.JSONField(null=True)),
        migrations.AddField("deployment", "is_single_page_pass", models.BooleanField(db_default=False, default=False)),
    ]
