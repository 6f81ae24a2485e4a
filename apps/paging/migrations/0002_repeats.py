"""Store a page's headline, how often it was repeated, and why it was closed."""

from django.db import migrations, models

STOP_REASONS = [
    ("resolved", "the incident was resolved"),
    ("moved", "the incident moved to another team"),
    ("lowered", "the incident was lowered below P1"),
    ("dismissed", "the alert was classified as a false positive"),
]


class Migration(migrations.Migration):
    dependencies = [("paging", "0001_move_models")]
    operations = [
        migrations.AddField("page", "headline", models.TextField(default="", db_default="")),
        migrations.AddField("page", "repeat_count", models.PositiveSmallIntegerField(default=0, db_default=0)),
        migrations.AddField(
            "page", "stop_reason", models.CharField(max_length=16, choices=STOP_REASONS, default="", db_default="")
        ),
    ]
