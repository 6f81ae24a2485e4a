"""Stores what an update asks its readers to do, and makes that part of what is approved.

An update without instructions keeps its content hash, so the previous version can still request approval.
"""

from django.db import migrations, models

from apps.timeline.migration_operations import read_sql

SQL = read_sql(__file__)


class Migration(migrations.Migration):
    dependencies = [("approvals", "0022_approval_functions"), ("status_pages", "0004_delete_deadline_handler_failures")]

    operations = [
        migrations.AddField("update", "instructions", models.TextField(blank=True, db_default="", default="")),
        migrations.AddField("update", "instructions_withdrawn_at", models.DateTimeField(null=True)),
        migrations.AddField("pendingupdate", "instructions", models.TextField(blank=True, db_default="", default="")),
        migrations.RunSQL([SQL]),
    ]
