"""Define the remaining approval functions in a source file."""

from django.db import migrations

from apps.timeline.migration_operations import read_sql

SQL = read_sql(__file__)


class Migration(migrations.Migration):
    dependencies = [
        ("accounts", "0023_password_reset_retries"),
        ("approvals", "0021_baseline_names"),
        ("communications", "0020_start_consumers"),
        ("deployments", "0038_target_trials"),
        ("detection", "0019_self_approval"),
        ("drills", "0004_rename_constraints"),
        ("rollbacks", "0033_flag_restorations"),
        ("status_pages", "0003_standard_names"),
    ]
    operations = [migrations.RunSQL([SQL], migrations.RunSQL.noop)]
