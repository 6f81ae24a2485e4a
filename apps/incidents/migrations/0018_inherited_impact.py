"""Distinguish an impact that a merge derived from a duplicate's severity from one that a responder stated."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [("incidents", "0017_recovery")]
    operations = [
        migrations.AddField(
            "affectedenvironment", "is_impact_inherited", models.BooleanField(db_default=False, default=False)
        ),
    ]
