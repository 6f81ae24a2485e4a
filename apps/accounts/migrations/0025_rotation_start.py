"""Records when a rotation starts. Existing ones get no start, because their first day may only have set the order."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [("accounts", "0024_erasure_functions")]

    operations = [
        migrations.AddField(model_name="rotation", name="starts_at", field=models.DateTimeField(null=True)),
    ]
