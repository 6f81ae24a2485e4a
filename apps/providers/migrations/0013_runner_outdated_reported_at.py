from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [("providers", "0012_drop_binding_trigger")]

    operations = [migrations.AddField("runner", "outdated_reported_at", models.DateTimeField(null=True))]
