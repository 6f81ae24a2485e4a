"""Remember when the certificate of a monitored site expires."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [("checks", "0002_probe_rescheduling")]
    operations = [
        migrations.AddField("probe", "certificate_public_url", models.TextField(blank=True, default="", db_default="")),
        migrations.AddField("probe", "certificate_host", models.TextField(blank=True, default="", db_default="")),
        migrations.AddField("probe", "certificate_expires_at", models.DateTimeField(null=True)),
        migrations.AddField("probe", "certificate_renew_by", models.DateTimeField(null=True)),
        migrations.AddField("probe", "certificate_warned_at", models.DateTimeField(null=True)),
    ]
