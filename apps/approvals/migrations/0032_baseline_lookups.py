"""Make two baseline functions do less work for each role assignment. Their results stay the same."""

from django.db import migrations

from apps.timeline.migration_operations import read_sql


class Migration(migrations.Migration):
    dependencies = [("approvals", "0031_slot_permissions")]
    operations = [migrations.RunSQL([read_sql(__file__)], migrations.RunSQL.noop)]
