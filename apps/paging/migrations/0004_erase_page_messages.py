"""Erase a user's one-word name from page messages and tasks, as from other prose."""

from pathlib import Path

from django.db import migrations

SQL = (Path(__file__).parent / "sql" / "0004_erase_page_messages.sql").read_text()


class Migration(migrations.Migration):
    dependencies = [("paging", "0003_manual_pages"), ("rollbacks", "0025_rename_functions")]
    operations = [migrations.RunSQL([SQL], migrations.RunSQL.noop)]
