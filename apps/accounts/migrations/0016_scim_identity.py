"""Identify SCIM users by their external ID, and let a leaver's email address be reassigned."""

from django.contrib.postgres.fields import ArrayField
from django.db import migrations, models
from django.db.models.functions import MD5

# Earlier versions allowed duplicates. The user who has access, or else the latest, keeps the identifier.
COPY_EXTERNAL_IDS = """
UPDATE accounts_scimuser SET external_id = attributes ->> 'externalId' WHERE id IN (
  SELECT DISTINCT ON (s.organisation_id, s.attributes ->> 'externalId') s.id
    FROM accounts_scimuser s JOIN accounts_person p ON p.id = s.person_id
   WHERE s.attributes ->> 'externalId' <> ''
   ORDER BY s.organisation_id, s.attributes ->> 'externalId', (p.active OR p.membership = 'invited') DESC,
         s.updated_at DESC)
"""


class Migration(migrations.Migration):
    dependencies = [("accounts", "0015_scim")]
    operations = [
        migrations.AddField(
            "user",
            "shared_email",
            models.EmailField(blank=True, db_default="", db_index=True, default="", max_length=254),
        ),
        migrations.AddField(
            "user", "former_organisation_ids", ArrayField(models.UUIDField(), db_default=[], default=list)
        ),
        migrations.AddField(
            "person", "former_email", models.EmailField(blank=True, db_default="", default="", max_length=254)
        ),
        migrations.AddConstraint(
            "person",
            models.CheckConstraint(
                condition=models.Q(former_email="")
                | (models.Q(active=False, user=None) & ~models.Q(membership="invited")),
                name="person_without_address_has_no_access",
            ),
        ),
        migrations.AddField("scimchange", "external_id", models.TextField(blank=True, db_default="", default="")),
        migrations.AlterField(
            "scimchange",
            "kind",
            models.CharField(
                choices=[
                    ("role", "Role"),
                    ("reactivation", "Reactivation"),
                    ("email", "Email"),
                    ("external_id", "External Id"),
                ],
                max_length=12,
            ),
        ),
        migrations.AddField("scimuser", "external_id", models.TextField(null=True)),
        migrations.AddConstraint(
            "scimuser",
            # Hashed, because an index entry has a maximum size and the identifier does not.
            models.UniqueConstraint(models.F("organisation"), MD5("external_id"), name="one_scim_user_per_external_id"),
        ),
        migrations.RunSQL(COPY_EXTERNAL_IDS, migrations.RunSQL.noop),
    ]
