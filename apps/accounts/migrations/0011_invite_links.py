"""Record which accounts were set up through a copied invite link."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [("accounts", "0010_standard_names")]

    operations = [
        migrations.AddField("user", "is_email_unverified", models.BooleanField(db_default=False, default=False)),
        migrations.AddField("person", "invite_link_copied_by", models.UUIDField(blank=True, null=True)),
    ]
