from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [("health", "0012_move_failures")]
    operations = [
        migrations.AddField("knownpage", "is_accepted", models.BooleanField(db_default=False, default=False)),
    ]
