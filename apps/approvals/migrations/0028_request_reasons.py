"""Add the requester's reason. It is immutable, except that `reject_change` lets an erasure remove a user's name."""

from django.db import migrations, models

RULES = """
CREATE TRIGGER request_reason_is_immutable BEFORE UPDATE OF request_reason ON approvals_question FOR EACH ROW
  WHEN (NEW.request_reason <> OLD.request_reason) EXECUTE FUNCTION reject_change();
"""
DROP_RULES = "DROP TRIGGER request_reason_is_immutable ON approvals_question;"


class Migration(migrations.Migration):
    dependencies = [("approvals", "0027_self_approval_reach")]
    operations = [
        migrations.AddField(
            "approvalrequest", "request_reason", models.TextField(blank=True, db_default="", default="")
        ),
        migrations.RunSQL(RULES, DROP_RULES),
    ]
