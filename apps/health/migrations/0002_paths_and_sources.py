"""Store each path's results, the host's processes, and what a connection says about its readings."""

from django.db import migrations, models


def empty_object() -> models.JSONField:
    return models.JSONField(default=dict, db_default=models.Value({}, models.JSONField()))


def counter() -> models.PositiveIntegerField:
    return models.PositiveIntegerField(default=0, db_default=0)


def path() -> models.CharField:
    return models.CharField(max_length=300, blank=True, default="", db_default="")


class Migration(migrations.Migration):
    dependencies = [("health", "0001_move_samples")]

    operations = [
        migrations.AddField("proberound", "paths", empty_object()),
        migrations.AddField("proberound", "live_since", models.DateTimeField(null=True)),
        migrations.AddField("releaseobservation", "attempt", counter()),
        migrations.AddField("releaseobservation", "extension_seconds", counter()),
        migrations.AddField("verificationsample", "path", path()),
        migrations.AddField("verificationsample", "page", path()),
        migrations.AddField("verificationsample", "unavailable", counter()),
        migrations.AddField("verificationsample", "delay_seconds", counter()),
        migrations.AddField("verificationsample", "requests_per_minute", models.FloatField(null=True)),
        migrations.AddField("verificationsample", "probes_per_minute", models.FloatField(default=0, db_default=0)),
        migrations.AddField("verificationsample", "processes", empty_object()),
    ]
