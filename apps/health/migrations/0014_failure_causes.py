from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [("health", "0013_accepted_pages")]
    operations = [migrations.AddField("failure", "causes", models.JSONField(db_default=[], default=list))]
