import datetime

from django.db import migrations, models

# Until a worker has checked the clock, retention must not trust it. A new installation has nothing to delete.
DOUBT_CLOCK_SQL = """
INSERT INTO timeline_clockstate (id, checked_at, doubted_until, net_jump)
SELECT 1, now(), now() + interval '1 hour', '0' WHERE EXISTS (SELECT FROM timeline_head)
"""


class Migration(migrations.Migration):
    dependencies = [("timeline", "0008_consumers")]
    operations = [
        migrations.CreateModel(
            name="ClockState",
            fields=[
                ("id", models.BigAutoField(auto_created=True, primary_key=True, serialize=False, verbose_name="ID")),
                ("checked_at", models.DateTimeField()),
                ("doubted_until", models.DateTimeField(null=True)),
                ("last_jump", models.DurationField(null=True)),
                ("net_jump", models.DurationField(default=datetime.timedelta)),
                ("set_back_from", models.DateTimeField(null=True)),
                ("set_back_to", models.DateTimeField(null=True)),
            ],
            options={
                "constraints": [models.CheckConstraint(condition=models.Q(("id", 1)), name="clock_state_is_singleton")]
            },
        ),
        migrations.RunSQL(DOUBT_CLOCK_SQL, migrations.RunSQL.noop),
    ]
