from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [("deployments", "0010_standard_names")]

    operations = [
        migrations.AddField(model_name="deployment", name="already_live_at", field=models.DateTimeField(null=True)),
    ]
