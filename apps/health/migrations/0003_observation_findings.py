"""Store whether an observation found a regression, and whether a dependency was failing."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [("health", "0002_paths_and_sources")]
    operations = [
        migrations.AddField("releaseobservation", name, models.BooleanField(default=False, db_default=False))
        for name in ("found_regression", "had_failing_dependency")
    ]
