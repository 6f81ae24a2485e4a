"""Define the erasure functions in a source file. Erase one-word names from review snapshots, but not time zones."""

from django.db import migrations

from apps.timeline.migration_operations import read_sql

SQL = read_sql(__file__)


class Migration(migrations.Migration):
    dependencies = [
        ("accounts", "0023_password_reset_retries"),
        ("paging", "0004_erase_page_messages"),
        ("timeline", "0008_consumers"),
    ]
    operations = [migrations.RunSQL([SQL], migrations.RunSQL.noop)]
