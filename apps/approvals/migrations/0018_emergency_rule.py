from django.db import migrations, models

from apps.timeline.migration_operations import read_sql

SQL = read_sql(__file__)


class Migration(migrations.Migration):
    dependencies = [
        ("accounts", "0019_break_glass_options"),
        ("approvals", "0017_request_field_names"),
        ("rollbacks", "0031_standard_names"),
    ]
    operations = [
        migrations.RemoveConstraint("breakglass", "one_unreviewed_break_glass_per_organisation"),
        migrations.RemoveConstraint("baseline", "baseline_authority_is_valid"),
        migrations.AddConstraint(
            "baseline",
            models.CheckConstraint(
                condition=models.Q(authority__in=["upgrade", "operator", "sole_approver", "approval", "restriction"]),
                name="baseline_authority_is_valid",
            ),
        ),
        migrations.RunSQL([SQL]),
    ]
