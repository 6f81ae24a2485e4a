"""Store the deployment times that a reviewed post-mortem's timeline shows."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [("postmortems", "0005_autosave_and_charts")]
    operations = [migrations.AddField("reviewsnapshot", "release_times", models.JSONField(null=True))]
