"""Let an exemption state that a reported migration was reversed, or was wrongly reported."""

from django.db import migrations, models

EXEMPTION_KINDS = [
    ("unused_object", "Unused object"),
    ("no_startup_migrations", "Migrations do not run at start-up"),
    ("no_database", "No database"),
    ("migration_reversed", "Migration was reversed"),
    ("migration_misreported", "Migration was wrongly reported"),
]
IS_ABOUT_MIGRATION = models.Q(kind__in=["migration_reversed", "migration_misreported"])


class Migration(migrations.Migration):
    dependencies = [("databases", "0005_confirmed_no_database")]
    operations = [
        migrations.AlterField("schemaexemption", "kind", models.CharField(max_length=30, choices=EXEMPTION_KINDS)),
        migrations.AddField("schemaexemption", "migration", models.TextField(blank=True, default="", db_default="")),
        migrations.AddField("schemaexemption", "last_reported_at", models.DateTimeField(null=True)),
        migrations.AddConstraint(
            "schemaexemption",
            models.CheckConstraint(
                condition=(IS_ABOUT_MIGRATION & ~models.Q(migration="") & models.Q(last_reported_at__isnull=False))
                | (~IS_ABOUT_MIGRATION & models.Q(migration="")),
                name="only_migration_exemptions_name_a_migration",
            ),
        ),
    ]
