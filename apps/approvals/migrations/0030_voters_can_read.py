"""Count a vote only if the voter can read the request."""

from django.db import migrations

from apps.timeline.migration_operations import read_sql


class Migration(migrations.Migration):
    dependencies = [("approvals", "0029_vote_matching")]
    operations = [migrations.RunSQL([read_sql(__file__)], migrations.RunSQL.noop)]
