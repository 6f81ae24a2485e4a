"""Tell approved records of "no database" from those that earlier versions accepted from one user."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [("databases", "0004_hosted_databases")]
    operations = [
        migrations.AddField(
            "schemaexemption", "was_approval_checked", models.BooleanField(default=True, db_default=False)
        ),
    ]
