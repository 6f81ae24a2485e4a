"""Remove the model of private autosaves. Its table stays, because the previous version may still be running.

`prepare` moves the rows into drafts, which needs the current playbook parser.
"""

from django.db import migrations


class Migration(migrations.Migration):
    dependencies = [("playbooks", "0012_revision_authors")]
    operations = [migrations.SeparateDatabaseAndState(state_operations=[migrations.DeleteModel("AutosavedForm")])]
