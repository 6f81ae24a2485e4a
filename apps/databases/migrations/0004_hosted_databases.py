"""Let a hosting connection have a schema source for each database of its Compose project."""

from django.db import migrations, models

from apps.timeline.isolation.foreign_keys import TenantForeignKey


class Migration(migrations.Migration):
    dependencies = [("databases", "0003_applied_repairs")]
    operations = [
        migrations.AddField("schemasource", "hosted_name", models.TextField(blank=True, default="", db_default="")),
        migrations.AddConstraint(
            "schemasource",
            models.UniqueConstraint(fields=["connection", "hosted_name"], name="one_source_per_database"),
        ),
        migrations.AlterField(
            "schemasource",
            "connection",
            TenantForeignKey(
                "providers.connection", related_name="schema_sources", on_delete=models.CASCADE, db_index=False
            ),
        ),
    ]
