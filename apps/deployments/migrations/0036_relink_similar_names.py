"""Has the periodic task split the releases that were joined by similar names, such as "1.2.0+1" and "1.2.0_1".

It also relinks those whose name, such as "20260302a", was read as a commit.
"""

from django.db import migrations

RELINK_SQL = r"""
UPDATE deployments_deployment SET is_linked = false
WHERE is_linked AND version !~ '^[vV]?[0-9.]+$' AND release_id IN (
  SELECT release_id FROM deployments_deployment GROUP BY release_id HAVING min(version) <> max(version)
  UNION SELECT release_id FROM deployments_deployment WHERE commit = '' AND version ~* '20\d{6,}[a-f]'
)
"""


class Migration(migrations.Migration):
    dependencies = [("deployments", "0035_standard_field_names")]
    operations = [migrations.RunSQL(RELINK_SQL, migrations.RunSQL.noop)]
