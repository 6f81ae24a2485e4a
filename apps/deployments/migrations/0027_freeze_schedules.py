"""Add schedules to freezes. Existing freezes have none, so they apply until they are lifted."""

import django.contrib.postgres.fields
from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [
        ("accounts", "0014_rename_constraints"),
        ("approvals", "0013_rename_constraints"),
        ("deployments", "0026_organisation_environments"),
    ]

    operations = [
        migrations.AddField(
            model_name="freeze",
            name="ends_at",
            field=models.DateTimeField(null=True),
        ),
        migrations.AddField(
            model_name="freeze",
            name="lifted_occurrences",
            field=django.contrib.postgres.fields.ArrayField(
                base_field=models.DateTimeField(), db_default=[], default=list, size=None
            ),
        ),
        migrations.AddField(
            model_name="freeze",
            name="occurrence_to_lift",
            field=models.DateTimeField(null=True),
        ),
        migrations.AddField(
            model_name="freeze",
            name="repeat",
            field=models.CharField(blank=True, db_default="", default="", max_length=12),
        ),
        migrations.AddField(
            model_name="freeze",
            name="repeat_until",
            field=models.DateField(null=True),
        ),
        migrations.AddField(
            model_name="freeze",
            name="starts_at",
            field=models.DateTimeField(null=True),
        ),
        migrations.AddField(
            model_name="freeze",
            name="time_zone",
            field=models.CharField(blank=True, db_default="", default="", max_length=64),
        ),
        migrations.AddConstraint(
            model_name="freeze",
            constraint=models.CheckConstraint(
                condition=models.Q(
                    models.Q(("ends_at", None), ("starts_at", None)),
                    models.Q(
                        ("starts_at__isnull", False),
                        ("stops", "deployments"),
                        models.Q(("scope", "all"), _negated=True),
                    ),
                    _connector="OR",
                ),
                name="only_local_deployment_freezes_are_scheduled",
            ),
        ),
        migrations.AddConstraint(
            model_name="freeze",
            constraint=models.CheckConstraint(
                condition=models.Q(("ends_at__gt", models.F("starts_at"))), name="freeze_ends_after_start"
            ),
        ),
        migrations.AddConstraint(
            model_name="freeze",
            constraint=models.CheckConstraint(
                condition=models.Q(
                    models.Q(("repeat", ""), ("repeat_until", None)),
                    models.Q(("ends_at__isnull", False), ("repeat__in", ["daily", "weekly", "monthly", "yearly"])),
                    _connector="OR",
                ),
                name="freeze_recurrence_is_valid",
            ),
        ),
    ]
