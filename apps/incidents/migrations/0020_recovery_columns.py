"""Replace `Incident.recovery_observations` with columns and conditions. Every stored time is copied unchanged."""

from django.db import migrations, models

ADD_PRIMARY_ROWS = """
INSERT INTO incidents_affectedenvironment (id, organisation_id, incident_id, environment_id, impact)
SELECT gen_random_uuid(), organisation_id, id, environment_id, '' FROM incidents_incident
WHERE merged_into_id IS NULL AND recovery_observations ? environment_id::text
ON CONFLICT DO NOTHING
"""
COPY_RECOVERIES = """
UPDATE incidents_affectedenvironment AS affected
SET affected_at = stored.affected_at,
    measured_recovery_at = CASE WHEN stored.recovered_at >= stored.affected_at THEN stored.recovered_at END,
    has_breach = CASE WHEN stored.recovered_at >= stored.affected_at THEN stored.is_inferred IS NOT TRUE
                      ELSE stored.is_breached END
FROM incidents_incident AS incident,
     jsonb_each(incident.recovery_observations) AS entry,
     jsonb_to_record(entry.value)
       AS stored(affected_at timestamptz, recovered_at timestamptz, is_breached boolean, is_inferred boolean)
WHERE affected.incident_id = incident.id AND entry.key = affected.environment_id::text
"""
COPY_NEW_FAILURES = """
UPDATE incidents_incident SET new_failures = recovery_observations -> 'new_failures'
WHERE recovery_observations ? 'new_failures'
"""
# A breach does not say what showed it, so it becomes a condition only if its failed checks are still stored. One that
# lasts is ended at its latest failed check, with no recovery. The next round opens a condition for each failing path.
COPY_BREACHES = """
WITH breach AS (
  SELECT incident.organisation_id, environment.id AS environment_id,
         (period ->> 0)::timestamptz AS since, (period ->> 1)::timestamptz AS until
  FROM incidents_incident AS incident
  JOIN incidents_incident AS survivor ON survivor.id = coalesce(incident.merged_into_id, incident.id)
  CROSS JOIN jsonb_each(incident.recovery_observations) AS entry
  JOIN deployments_environment AS environment ON environment.id::text = entry.key
  CROSS JOIN jsonb_array_elements(coalesce(
    entry.value -> 'breaches',
    jsonb_build_array(jsonb_build_array(entry.value -> 'affected_at', entry.value -> 'recovered_at'))
  )) AS period
  WHERE survivor.resolved_at IS NULL
    AND (entry.value ? 'breaches' OR entry.value -> 'is_inferred' IS DISTINCT FROM 'true')
)
INSERT INTO health_condition (id, organisation_id, environment_id, kind, subject, since, last_seen_at, until, figures)
SELECT DISTINCT ON (environment_id, since)
       gen_random_uuid(), organisation_id, environment_id, 'checks', '', since, last_failed_at,
       coalesce(until, last_failed_at),
       jsonb_build_object('status', NULL, 'requests', requests, 'failures', failures, 'is_repeated', true)
         || CASE WHEN until IS NULL THEN '{}' ELSE '{"ending": "recovered"}' END::jsonb
FROM breach, LATERAL (
  SELECT sum(requests) AS requests, sum(failures) AS failures, max(at) FILTER (WHERE failures > 0) AS last_failed_at
  FROM checks_proberound
  WHERE environment_id = breach.environment_id AND at >= breach.since AND at < coalesce(breach.until, 'infinity')
    AND NOT is_set_aside
  HAVING count(*) FILTER (WHERE failures > 0) > 1
) AS rounds
"""


class Migration(migrations.Migration):
    dependencies = [("incidents", "0019_start_source"), ("health", "0015_conditions")]
    operations = [
        migrations.AddField("affectedenvironment", "affected_at", models.DateTimeField(null=True)),
        migrations.AddField("affectedenvironment", "has_breach", models.BooleanField(db_default=False, default=False)),
        migrations.AddField("affectedenvironment", "measured_recovery_at", models.DateTimeField(null=True)),
        migrations.AddField("incident", "new_failures", models.JSONField(db_default={}, default=dict)),
        migrations.RunSQL(
            ["SET CONSTRAINTS ALL IMMEDIATE", ADD_PRIMARY_ROWS, COPY_RECOVERIES, COPY_NEW_FAILURES, COPY_BREACHES]
        ),
        migrations.RemoveField("incident", "recovery_observations"),
    ]
