from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [("health", "0010_asset_checks")]
    operations = [
        migrations.AddField("proberound", "is_set_aside", models.BooleanField(db_default=False, default=False)),
    ]
