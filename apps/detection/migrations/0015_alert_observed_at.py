"""Records the source's time of an alert's newest event, which can reveal a lost resolution."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [
        ("detection", "0014_last_triggered_at"),
    ]

    operations = [
        migrations.AddField(
            model_name="alert",
            name="observed_at",
            field=models.DateTimeField(null=True),
        ),
    ]
