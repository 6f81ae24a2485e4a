"""Stores which environments a notification's text is about.

Where that cannot be derived, the scope stays null, which hides the text from users with limited access.
"""

import django.contrib.postgres.fields
from django.db import migrations, models

DERIVE_SCOPES = """
UPDATE communications_notice AS notification SET scope_ids = CASE
  WHEN page_id IS NOT NULL THEN ARRAY(SELECT environment_id FROM communications_page WHERE id = notification.page_id)
  WHEN question_id IS NOT NULL THEN ARRAY(
    SELECT DISTINCT COALESCE(member.environment_id, member.service_id)
    FROM approvals_question AS request
    JOIN approvals_question AS member ON member.id = request.id OR member.joint_id = request.joint_id
    WHERE request.id = notification.question_id AND COALESCE(member.environment_id, member.service_id) IS NOT NULL)
  WHEN alert_id IS NOT NULL THEN (
    SELECT ARRAY[environment_id] FROM detection_alert WHERE id = notification.alert_id AND environment_id IS NOT NULL)
  ELSE '{}' END
WHERE num_nonnulls(page_id, question_id, alert_id, update_id) > 0 OR starts_with(reason, 'incident:')
"""


class Migration(migrations.Migration):
    dependencies = [("approvals", "0010_joint_approvals"), ("communications", "0018_check_summary_threshold")]

    operations = [
        migrations.AddField(
            model_name="notification",
            name="scope_ids",
            field=django.contrib.postgres.fields.ArrayField(base_field=models.UUIDField(), null=True, size=None),
        ),
        migrations.RunSQL(DERIVE_SCOPES, migrations.RunSQL.noop),
    ]
