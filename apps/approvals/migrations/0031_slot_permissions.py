"""Let an approver slot need another permission than its request. Existing slots keep the request's."""

from django.db import migrations, models

from apps.timeline.migration_operations import read_sql


class Migration(migrations.Migration):
    dependencies = [("approvals", "0030_voters_can_read")]
    operations = [
        migrations.AddField(
            model_name="approverslot",
            name="permission",
            field=models.CharField(blank=True, db_default="", default="", max_length=40),
        ),
        migrations.AddConstraint(
            model_name="approverslot",
            constraint=models.CheckConstraint(
                condition=models.Q(("permission", ""), ("position__gt", 1), _connector="OR"),
                name="first_slot_needs_request_permission",
            ),
        ),
        migrations.RunSQL([read_sql(__file__)], migrations.RunSQL.noop),
    ]
