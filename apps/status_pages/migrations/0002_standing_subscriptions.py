"""Allow a user's subscription to all incidents, and mark automatic updates and those that the team got separately."""

from django.db import migrations, models
from django.db.models import Q


class Migration(migrations.Migration):
    dependencies = [("status_pages", "0001_move_models")]
    operations = [
        migrations.AddField("update", "is_automatic", models.BooleanField(default=False, db_default=False)),
        migrations.AddField("update", "has_team_copy", models.BooleanField(default=False, db_default=False)),
        migrations.AddField("pendingupdate", "is_automatic", models.BooleanField(default=False, db_default=False)),
        migrations.AddField("pendingupdate", "has_team_copy", models.BooleanField(default=False, db_default=False)),
        migrations.RemoveConstraint("subscription", "one_subscription_per_address"),
        migrations.RemoveConstraint("subscription", "non_public_subscription_has_incident"),
        migrations.AddConstraint(
            "subscription",
            models.UniqueConstraint(
                fields=["organisation", "email", "incident"],
                nulls_distinct=False,
                condition=Q(person=None) | Q(incident__isnull=False),
                name="one_subscription_per_address",
            ),
        ),
        migrations.AddConstraint(
            "subscription",
            models.UniqueConstraint(
                fields=["organisation", "person"],
                condition=Q(incident=None),
                name="one_standing_subscription_per_person",
            ),
        ),
        migrations.AddConstraint(
            "subscription",
            models.CheckConstraint(
                condition=Q(link=None) | Q(incident__isnull=False), name="link_subscription_has_incident"
            ),
        ),
    ]
