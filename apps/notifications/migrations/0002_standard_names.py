"""Use standard names for fields. Columns are unchanged."""

from django.db import migrations, models
from django.db.models import Q

from apps.timeline.migration_operations import UpdateModelState


class Migration(migrations.Migration):
    dependencies = [("notifications", "0001_move_models")]
    operations = [
        UpdateModelState(
            migrations.RenameField("notification", "reason", "deduplication_key"),
            migrations.RenameField("notification", "subscribers", "subscriber_count"),
            migrations.RenameField("notification", "unsent", "is_known_unsent"),
            migrations.RenameField("chataccount", "signer", "secret_fingerprint"),
            migrations.RenameField("chataccount", "ticket", "token_nonce"),
            migrations.AlterField(
                "notification", "deduplication_key", models.CharField(max_length=120, db_column="reason")
            ),
            migrations.AlterField(
                "notification", "subscriber_count", models.PositiveSmallIntegerField(default=0, db_column="subscribers")
            ),
            migrations.AlterField(
                "notification",
                "is_known_unsent",
                models.BooleanField(default=False, db_default=False, db_column="unsent"),
            ),
            migrations.AlterField(
                "chataccount", "secret_fingerprint", models.CharField(max_length=64, db_column="signer")
            ),
            migrations.AlterField("chataccount", "token_nonce", models.CharField(max_length=64, db_column="ticket")),
            migrations.AlterConstraint(
                "notification",
                "one_notification_per_reason_and_connection",
                models.UniqueConstraint(
                    fields=["organisation", "deduplication_key", "connection"],
                    name="one_notification_per_reason_and_connection",
                ),
            ),
            migrations.AlterConstraint(
                "notification",
                "one_notification_per_reason_person_and_channel",
                models.UniqueConstraint(
                    fields=["organisation", "deduplication_key", "person", "delivery_channel", "device"],
                    condition=Q(connection=None),
                    nulls_distinct=False,
                    name="one_notification_per_reason_person_and_channel",
                ),
            ),
            migrations.AlterConstraint(
                "chataccount",
                "one_active_link_per_chat_account",
                models.UniqueConstraint(
                    fields=["organisation", "secret_fingerprint", "team", "account"],
                    condition=Q(ended_at=None),
                    name="one_active_link_per_chat_account",
                ),
            ),
            migrations.AlterConstraint(
                "chataccount",
                "a_ticket_links_once",
                models.UniqueConstraint(fields=["organisation", "token_nonce"], name="a_ticket_links_once"),
            ),
        )
    ]
