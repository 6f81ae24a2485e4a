"""Store where each endpoint's events start, now that all endpoints share one cursor."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [("webhooks", "0001_tables")]
    operations = [
        migrations.AddField("webhookendpoint", "start_seq", models.BigIntegerField(db_default=0)),
        migrations.RunSQL("UPDATE webhooks_webhookendpoint SET start_seq = cursor", migrations.RunSQL.noop),
    ]
