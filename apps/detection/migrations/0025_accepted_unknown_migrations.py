"""Let a pre-approval accept the risk of unknown migrations. Existing ones do not."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [("detection", "0024_alert_resumption")]
    operations = [
        migrations.AddField(
            "preapproval", "accepts_unknown_migrations", models.BooleanField(default=False, db_default=False)
        ),
    ]
