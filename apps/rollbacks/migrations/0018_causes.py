"""Store why an attempt or a step failed as structured data, and the result of reconciliation separately."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [("rollbacks", "0017_standard_error_messages")]

    operations = [
        migrations.AddField("attempt", "cause", models.JSONField(null=True)),
        migrations.AddField("attempt", "verdict", models.TextField(blank=True, db_default="", default="")),
        migrations.AddField("step", "cause", models.JSONField(null=True)),
    ]
