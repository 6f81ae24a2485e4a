"""Opens conditions for what the stored facts show to be wrong. Met triggers wait for their next reading."""

from django.db import migrations

INSERT = """
INSERT INTO health_condition
    (id, organisation_id, environment_id, live_period_id, kind, subject, since, last_seen_at, until, figures)
SELECT gen_random_uuid(), e.organisation_id, e.id, period.id, '{kind}', fact.subject, fact.since, fact.seen_at,
    fact.until, fact.figures
FROM ({facts}) AS fact (environment_id, subject, since, seen_at, until, figures)
JOIN deployments_environment e ON e.id = fact.environment_id
LEFT JOIN deployments_liveperiod period ON period.environment_id = e.id AND period.ended_at IS NULL
ON CONFLICT DO NOTHING
"""

# The audit events of the deployment `d` and its merged rows, with their times corrected for clock errors.
EVENTS = """
SELECT v.id, v.kind, v.details @> '{"source": "smoke_test"}' AS is_smoke_test, v.occurred_at - coalesce((
    SELECT make_interval(secs => sum((c.details->>'offset_seconds')::float8)) FROM timeline_event c
    WHERE c.organisation_id = v.organisation_id AND c.subject_kind = 'organisation' AND c.kind = 'clock.corrected'
        AND v.seq BETWEEN (c.details->>'first_seq')::bigint AND (c.details->>'last_seq')::bigint
), interval '0') AS at
FROM timeline_event v
WHERE v.organisation_id = d.organisation_id AND v.subject_kind = 'deployment'
    AND v.subject_id = ANY((d.merged_ids || d.id)::text[])
"""

# The subject is the first failure since the release went live or was cleared, because pages are keyed by it.
VERIFICATION = f"""
SELECT e.id, coalesce(failure.id::text, d.id || ':' || round(extract(epoch FROM live.since))),
    coalesce(failure.at, live.since), latest.at, NULL::timestamptz,
    jsonb_build_object(
        'version', d.version, 'event_id', coalesce(failure.id::text, ''),
        'is_configuration_change', d.is_configuration_change
    )
FROM deployments_environment e
JOIN deployments_deployment d ON d.id = e.live_id
CROSS JOIN LATERAL (SELECT coalesce(e.live_since, d.deployed_at) AS since) live
CROSS JOIN LATERAL (
    SELECT greatest(max(at), live.since) AS at FROM ({EVENTS}) v WHERE kind = 'release.verification_failed'
) latest
CROSS JOIN LATERAL (
    SELECT greatest(max(at) FILTER (WHERE at < latest.at), live.since) AS at,
        count(*) FILTER (WHERE at > latest.at AND kind = 'deployment.marked_good') > 0 AS is_overruled
    FROM ({EVENTS}) v WHERE kind IN ('release.verified', 'release.verdict_withdrawn', 'deployment.marked_good')
) cleared
LEFT JOIN LATERAL (
    SELECT * FROM ({EVENTS}) v WHERE kind = 'release.verification_failed' AND at >= cleared.at
    ORDER BY is_smoke_test, at LIMIT 1
) failure ON true
WHERE NOT (d.good IS TRUE AND cleared.is_overruled) AND (
    d.verification_state = 'failed'
    OR d.verification_state = 'pending' AND d.failed_previous_attempt AND NOT d.passed_verification
)
"""

# A failure on another deployment of the release applies unless another configuration of a proven build explains it.
SMOKE_TESTS = f"""
WITH run AS (
    SELECT e.id AS environment_id, e.live_since, live.id AS live_id, live.version, t.name, t.state, t.started_at,
        coalesce(t.finished_at, t.started_at) AS finished_at,
        t.other_cause = '' AND t.baseline_version <> '' AS is_regression,
        d.id = live.id OR t.other_cause = '' AND NOT (
            d.has_proven_build AND (d.configuration, d.variables) IS DISTINCT FROM (live.configuration, live.variables)
        ) AS applies
    FROM deployments_environment e
    JOIN deployments_deployment live ON live.id = e.live_id
    JOIN deployments_deployment d ON d.environment_id = e.id AND (d.id = live.id OR d.release_id = live.release_id)
    JOIN deployments_liveperiod p ON p.deployment_id = d.id
    JOIN health_smoketest t ON t.live_period_id = p.id
)
SELECT DISTINCT ON (environment_id, name) environment_id, live_id || ':' || name, greatest(finished_at, live_since),
    finished_at, NULL::timestamptz,
    jsonb_build_object('version', version, 'name', name, 'is_regression', is_regression)
FROM run
WHERE state = 'failed' AND applies AND NOT EXISTS (
    SELECT FROM run pass
    WHERE (pass.environment_id, pass.name, pass.state) = (run.environment_id, run.name, 'passed')
        AND pass.started_at > run.finished_at
) AND NOT EXISTS (
    SELECT FROM deployments_deployment live
    JOIN deployments_deployment d ON d.environment_id = live.environment_id
        AND (d.id = live.id OR d.release_id = live.release_id)
    CROSS JOIN LATERAL ({EVENTS}) v
    WHERE live.id = run.live_id AND v.kind = 'deployment.marked_good' AND v.at >= run.finished_at
)
ORDER BY environment_id, name, is_regression DESC, finished_at DESC
"""

ROLLOUTS = f"""
SELECT e.id, d.id::text, coalesce(e.waiting_since, stalled.at, now()), now(), NULL::timestamptz,
    jsonb_build_object('version', d.version, 'reason', e.stuck_reason)
FROM deployments_environment e
JOIN deployments_deployment d ON d.id = e.desired_id
CROSS JOIN LATERAL (SELECT max(at) AS at FROM ({EVENTS}) v WHERE kind = 'deployment.rollout_stalled') stalled
WHERE e.stuck_reason <> ''
"""

# Outages that have ended are included, because a verification in progress must still allow for them.
DATA_STORES = """
SELECT e.id, 'store:' || (store->>'name'), (store->>'failed_at')::timestamptz,
    coalesce(store->>'recovered_at', e.host_says->>'at', store->>'failed_at')::timestamptz,
    (store->>'recovered_at')::timestamptz,
    jsonb_build_object('name', store->>'name', 'problem', coalesce(nullif(store->>'problem', ''), 'is failing'))
FROM deployments_environment e, jsonb_array_elements(e.host_says->'dependencies') store
WHERE store->>'failed_at' IS NOT NULL
"""

# Of two connections to one database, the last one read represents it.
DATABASES = """
SELECT environment_id, 'database:' || database_key, unreachable_since, coalesce(recovered_at, unreachable_since),
    CASE WHEN NOT is_unreachable THEN coalesce(recovered_at, unreachable_since) END, jsonb_build_object('name', name)
FROM (
    SELECT DISTINCT ON (b.environment_id, s.database_key) b.environment_id, s.*,
        coalesce(nullif(s.hosted_name, ''), c.name) AS name
    FROM databases_schemasource s
    JOIN providers_connection c ON c.id = s.connection_id
    JOIN deployments_environmentconnection b ON b.connection_id = c.id AND b.role IN ('database', 'data', 'hosting')
    ORDER BY b.environment_id, s.database_key, s.read_at DESC NULLS LAST
) source
WHERE unreachable_since IS NOT NULL
"""

ALERTS = """
SELECT a.environment_id, a.connection_id::text, min(a.told_at), max(a.last_received_at), NULL::timestamptz,
    jsonb_build_object('title', min(a.title), 'count', count(*))
FROM detection_alert a
JOIN providers_connection c ON c.id = a.connection_id AND c.removed_at IS NULL
LEFT JOIN incidents_incident i ON i.id = a.incident_id
WHERE a.ended_at IS NULL AND a.outcome <> 'monitoring_failure'
    AND (i.resolved_at IS NULL OR a.last_received_at >= now() - interval '1 day')
GROUP BY a.environment_id, a.connection_id
"""

REPORTED_INCIDENTS = """
SELECT i.environment_id, 'incident:' || i.id, i.declared_at, i.declared_at, NULL::timestamptz,
    jsonb_build_object(
        'incident_id', i.id, 'reference', 'INC-' || i.number, 'is_privacy_risk', i.privacy_at_risk,
        'severity', coalesce(nullif(i.fallback_severity, ''), i.severity)
    )
FROM incidents_incident i
WHERE i.resolved_at IS NULL AND NOT EXISTS (SELECT FROM drills_drill WHERE incident_id = i.id) AND NOT EXISTS (
    SELECT FROM incidents_affectedenvironment a
    WHERE a.incident_id = i.id AND a.environment_id = i.environment_id AND a.recovered_at IS NOT NULL
) AND (
    NOT i.detected OR i.privacy_at_risk
    OR EXISTS (SELECT FROM incidents_incident duplicate WHERE duplicate.merged_into_id = i.id AND NOT duplicate.detected)
)
"""

FACTS = [
    ("verification", VERIFICATION),
    ("smoke_test", SMOKE_TESTS),
    ("rollout", ROLLOUTS),
    ("dependency", DATA_STORES),
    ("dependency", DATABASES),
    ("alert", ALERTS),
    ("user_report", REPORTED_INCIDENTS),
]
STATEMENTS = [INSERT.format(kind=kind, facts=facts) for kind, facts in FACTS]


class Migration(migrations.Migration):
    dependencies = [
        ("databases", "0006_migration_exemptions"),
        ("deployments", "0045_freeze_origins"),
        ("detection", "0025_accepted_unknown_migrations"),
        ("drills", "0005_state_labels"),
        ("health", "0015_conditions"),
        ("incidents", "0018_inherited_impact"),
    ]
    operations = [migrations.RunSQL([*STATEMENTS, "SET CONSTRAINTS ALL IMMEDIATE"], migrations.RunSQL.noop)]
