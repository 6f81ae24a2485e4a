"""Store a notification's kind, and when a push service's exhausted quota resets."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [("notifications", "0004_push_apps")]
    operations = [
        migrations.AddField("notification", "kind", models.CharField(max_length=32, default="other", db_default="")),
        migrations.AddField("channelfailure", "quota_resets_at", models.DateTimeField(null=True)),
    ]
