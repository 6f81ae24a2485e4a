"""Fills a demo organisation with three years of large-company data by copying one real rollback.

People, roles and playbooks are created through the application. The rest is copied in SQL from one finished rollback,
in one transaction with triggers disabled. The audit log is hash-chained as the trigger would do it, so `audit verify`
still passes. For benchmarks only.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field

from django.conf import settings
from django.db import connections
from django.db.backends.utils import CursorWrapper

from apps.accounts import lifecycle as accounts
from apps.accounts.models import Organisation, Person, Role
from apps.approvals.baseline.advancing import record_change
from apps.approvals.baseline.entries import ALL_ENTRIES
from apps.approvals.requests.ballot import Ballot
from apps.incidents.models import Incident
from apps.people.roles.changes import create_role
from apps.playbooks import lifecycle as playbooks
from apps.playbooks.file_format.parser import parse
from apps.playbooks.models import Playbook
from apps.rollbacks import lifecycle, proposals
from apps.rollbacks.models import Rollback
from apps.timeline.audit_log import SYSTEM
from tests.support.waiting import wait_until

# Row counts for one large company.
PEOPLE, PLAYBOOKS, SERVICES, INCIDENTS, ROLLBACKS, SUBSCRIBERS = 50, 30, 30, 300, 500, 500
ROLES = 40  # independent of the number of users
RELEASES, EVENTS = 100, 160  # per environment and per incident
ROLLBACK_CHILD_TABLES = (
    "rollbacks_step",
    "rollbacks_attempt",
    "rollbacks_stage",
)  # excludes the step logs, which would add a million rows
APPROVAL_CHILD_TABLES = ("approvals_seat", "approvals_rung", "approvals_vote")
TABLES = (
    "deployments_service", "deployments_environment", "deployments_environmentconnection", "deployments_deployment",
    "incidents_incident", "incidents_affected", "approvals_question", *APPROVAL_CHILD_TABLES, "rollbacks_plan",
    "rollbacks_rollback", *ROLLBACK_CHILD_TABLES, "communications_subscription", "checks_proberound", "timeline_event",
    "incidents_note", "communications_update", "postmortems_postmortem", "postmortems_wording",
)  # fmt: skip
TIMESTAMP_SQL = "(now() - interval '3 years' + ({k}) * interval '3 years' / {most})"  # timestamp of row k
APPEND_EVENTS_SQL = """
DO $$ DECLARE head timeline_head; r record; n bigint; h bytea; what text; at timestamptz; BEGIN
  SELECT * INTO head FROM timeline_head WHERE organisation_id = '{organisation}' FOR UPDATE;
  n := head.seq; h := head.hash;
  FOR r IN SELECT m.*, pg_temp.key(m.id::text || i, k) AS own, pg_temp.key(m.incident_id::text, k) AS about,
                  {at} AS told_at
           FROM generate_series({first}, {last}) k, generate_series(0, {events} - 1) i
           JOIN mould m ON m.place = i % {moulds} + 1 ORDER BY k, i LOOP
    what := jsonb_build_object('id', r.own, 'kind', r.kind, 'text', r.text, 'details', r.details,
      'visibility', r.visibility, 'actor', r.actor_id, 'actor_name', r.actor_name, 'subject_kind', r.subject_kind,
      'subject_id', r.subject_id, 'incident', r.about, 'revises', null::uuid,
      'occurred_at', (extract(epoch FROM r.told_at) * 1000000)::bigint)::text;
    n := n + 1; at := r.told_at + interval '20 milliseconds';
    INSERT INTO timeline_event (id, organisation_id, seq, kind, text, details, visibility, actor_id, actor_name,
      subject_kind, subject_id, incident_id, occurred_at, recorded_at, transaction, body, previous_hash, hash)
    VALUES (r.own, '{organisation}', n, r.kind, r.text, r.details, r.visibility, r.actor_id, r.actor_name,
      r.subject_kind, r.subject_id, r.about, r.told_at, at, pg_current_xact_id()::text::bigint, what, h,
      sha256(h || int8send(n) || sha256(convert_to(what, 'UTF8')) || convert_to(r.actor_name, 'UTF8')
             || int8send((extract(epoch FROM at) * 1000000)::bigint))) RETURNING hash INTO h;
  END LOOP;
  UPDATE timeline_head SET seq = n, hash = h WHERE organisation_id = '{organisation}'; END $$
"""


def fill(slug: str, companies: int) -> None:
    """Add the data of `companies` large companies. Takes minutes. Stop the demo's worker first."""
    template = finished_rollback(slug)
    organisation, incidents = template.organisation, INCIDENTS * companies
    _create_people(organisation, PEOPLE * companies)
    _create_playbooks(organisation, PLAYBOOKS * companies)
    owner = connections["owner" if "owner" in settings.DATABASES else "default"]
    with owner.cursor() as cursor:
        cursor.execute("SET statement_timeout = 0; BEGIN")
        copier = Copier(cursor, str(organisation.pk))
        copier.set_triggers("DISABLE")
        _copy_services(copier, template, SERVICES * companies)
        _copy_releases(copier, template)
        _link_releases(copier)
        _insert_probe_rounds(copier)
        _copy_incidents(copier, template, incidents)
        _insert_incident_texts(copier, template)
        _insert_subscribers(copier, SUBSCRIBERS * companies)
        _copy_rollbacks(copier, template, ROLLBACKS * companies, incidents)
        _copy_audit_events(copier, template, incidents)
        cursor.execute("SELECT backfill_search_documents()")
        copier.set_triggers("ENABLE")
        cursor.execute("COMMIT")
        cursor.execute("VACUUM ANALYZE")
        with connections["default"].cursor() as application_cursor:
            application_cursor.execute("SET statement_timeout = 0")
        record_change(organisation.pk, SYSTEM, ALL_ENTRIES)  # or the copied environments would await review
        cursor.execute("VACUUM ANALYZE approvals_baselineentry")


def propose_rollback(organisation: Organisation) -> Rollback:
    """Propose a rollback for the demo's open incident, as its commander."""
    incidents = Incident.objects.active().filter(organisation=organisation, service__slug="portal")
    incident = incidents.select_related("environment__live").earliest("number")
    commander = Person.objects.filter(organisation=organisation, roles__slug="incident-commander")[0]
    revision = Playbook.objects.get(organisation=organisation, slug="portal-release-rollback").published
    assert revision is not None
    target = proposals.select_target(incident, revision, None)
    return proposals.propose(*proposals.prepare(incident, by=commander, revision=revision, target=target, inputs={}))


def finished_rollback(slug: str) -> Rollback:
    """Return a succeeded rollback. If none exists, approve one and wait for the demo's worker to run it."""
    organisation = Organisation.objects.get(slug=slug)
    rows = Rollback.objects.filter(organisation=organisation, kind="rollback", service__slug="portal")
    if rows.exists():
        return rows.filter(state="succeeded").order_by("number")[0]
    rollback = propose_rollback(organisation)
    approval_request = rollback.approval_request
    ballot = Ballot(
        "approve", rollback.plan_hash, accepts=approval_request.losses, confirm=approval_request.confirmation_text
    )
    for slot in rollback.approval_request.slots.all():
        approvers = Person.objects.filter(organisation=organisation, roles__slug__in=slot.roles)
        lifecycle.vote_on_run(rollback, ballot, by=approvers.exclude(pk=rollback.requester_id)[0])
    wait_until(lambda: rows.get().state in ("succeeded", "failed"), 600, interval=1)
    return rows.get(state="succeeded")


@dataclass
class Copier:
    """Copies an organisation's rows with new keys and per-column overrides."""

    cursor: CursorWrapper
    organisation: str
    columns: dict[str, Sequence[str]] = field(default_factory=dict)

    def __post_init__(self) -> None:
        self.cursor.execute("""CREATE FUNCTION pg_temp.key(old text, k int) RETURNS uuid IMMUTABLE LANGUAGE sql AS
            $$ SELECT md5(old || '/' || k)::uuid $$""")
        for table in TABLES:
            self.cursor.execute(
                """SELECT column_name FROM information_schema.columns WHERE table_schema = 'public' AND table_name = %s
                   AND is_generated = 'NEVER' ORDER BY ordinal_position""",
                [table],
            )
            self.columns[table] = [name for (name,) in self.cursor.fetchall()]

    def set_triggers(self, action: str) -> None:
        """Disable or enable the triggers on all TABLES. Constraints stay in force."""
        self.cursor.execute("SET CONSTRAINTS ALL IMMEDIATE")
        for table in TABLES:
            self.cursor.execute(f"ALTER TABLE {table} {action} TRIGGER USER")

    def copy(
        self, table: str, where: str, source: str, overrides: Mapping[str, str], keys: Sequence[str] = ("id",)
    ) -> None:
        """Copy the rows matching `where` once for each `k` in `source`, with new values in the `keys` columns."""
        expressions = {
            f'"{name}"': overrides.get(name, f"pg_temp.key(t.{name}::text, k)" if name in keys else f't."{name}"')
            for name in self.columns[table]
        }
        self.cursor.execute(
            f"""INSERT INTO {table} ({", ".join(expressions)}) SELECT {", ".join(expressions.values())}
                FROM {table} t, {source} WHERE {where}"""
        )
        print(f"{self.cursor.rowcount:8} {table}", flush=True)


def _create_people(organisation: Organisation, people: int) -> None:
    """Top up the organisation to `ROLES` roles and `people` users, each new user with one or two team roles."""
    permissions = Role.objects.get(organisation=organisation, slug="on-call-engineer").permission_codes
    for number in range(Role.objects.filter(organisation=organisation).count(), ROLES):
        create_role(
            organisation,
            name=f"Team {number:02d} engineer",
            duties="Responsible for the team's services.",
            permission_codes=permissions,
            by=SYSTEM,
        )
    roles = list(
        Role.objects.filter(organisation=organisation, name__startswith="Team ").values_list("slug", flat=True)
    )
    for number in range(Person.objects.filter(organisation=organisation).count(), people):
        role_slugs = [roles[number % len(roles)], roles[(number * 7 + 3) % len(roles)]][: 1 + number % 2]
        email = f"person{number}@{organisation.slug}.example"
        accounts.add_person(organisation, email=email, name=f"Person {number:03d} Example", roles=role_slugs, by=SYSTEM)


def _create_playbooks(organisation: Organisation, count: int) -> None:
    """Top up the organisation to `count` playbooks by republishing the existing ones under numbered names."""
    templates = list(
        Playbook.objects.filter(organisation=organisation, published__isnull=False).select_related("published")
    )
    for number in range(len(templates), count):
        template = templates[number % len(templates)]
        assert template.published is not None
        text = template.published.content.replace(template.slug, f"{template.slug}-{number}").replace(
            template.name, f"{template.name} {number}", 1
        )
        playbooks.publish_built_in(organisation, text, parse(text), by=SYSTEM)


def _copy_services(copier: Copier, template: Rollback, services: int) -> None:
    """Copy the template's service, each with production and staging. The `places` table numbers all environments."""
    series_sql, environment_id = f"generate_series(1, {services}) k", str(template.environment_id)
    names = {"slug": "'service-' || k", "name": "'Service ' || lpad(k::text, 3, '0')"}
    copier.copy("deployments_service", f"t.id = '{template.service_id}'", series_sql, names)
    for kind in ("production", "staging"):
        key = f"pg_temp.key('{environment_id}{kind}', k)"
        overrides = {
            "id": key,
            "service_id": f"pg_temp.key('{template.service_id}', k)",
            "live_id": "null",
            "name": f"'{kind}'",
            "kind": f"'{kind}'",
        }
        copier.copy("deployments_environment", f"t.id = '{environment_id}'", series_sql, overrides)
        overrides = {"id": f"pg_temp.key(t.id || '{kind}', k)", "environment_id": key}
        copier.copy(
            "deployments_environmentconnection", f"t.environment_id = '{environment_id}'", series_sql, overrides
        )
    copier.cursor.execute(
        f"""CREATE TEMP TABLE places AS SELECT row_number() OVER (ORDER BY e.created_at, e.id)::int AS place,
            e.id AS environment, e.service_id AS service, null::uuid AS newest, null::uuid AS before
            FROM deployments_environment e WHERE e.organisation_id = '{copier.organisation}';
            INSERT INTO deployments_freezeswitch (id, organisation_id, environment_id, frozen, generation)
            SELECT gen_random_uuid(), '{copier.organisation}', environment, false, 0 FROM places
            WHERE environment NOT IN
              (SELECT environment_id FROM deployments_freezeswitch WHERE environment_id IS NOT NULL)"""
    )


def _copy_releases(copier: Copier, template: Rollback) -> None:
    """Give each environment a known good release every eleven days."""
    timestamp_sql = "now() - k * interval '11 days' - place * interval '7 minutes'"
    overrides = {
        "id": "pg_temp.key('release' || place, k)",
        "service_id": "service",
        "environment_id": "environment",
        "reference": "'dpl_' || place || '_' || k",
        "version": f"'v3.' || ({RELEASES} - k) || '.0'",
        "deployed_at": timestamp_sql,
        "created_at": timestamp_sql,
        "good": "true",
        "release_id": "null",
        "usable": "null",
        "checked_at": "null",
    }
    source = f"places, generate_series(0, {RELEASES - 1}) k"
    copier.copy(
        "deployments_deployment",
        f"t.id = '{template.target_id}' AND environment <> '{template.environment_id}'",
        source,
        overrides,
    )
    latest_release_sql = """(SELECT id FROM deployments_deployment WHERE environment_id = environment
                 ORDER BY deployed_at DESC OFFSET {} LIMIT 1)"""
    copier.cursor.execute(
        f"""UPDATE places SET newest = {latest_release_sql.format(0)}, before = {latest_release_sql.format(1)};
            UPDATE deployments_environment e SET live_id = newest, live_since = now() - place * interval '7 minutes'
            FROM places WHERE environment = e.id AND live_id IS NULL"""
    )


def _insert_probe_rounds(copier: Copier) -> None:
    """Extend each environment's probe rounds back to eight days ago, in the order in which a worker stores them.

    The demo's environments get a round every ten seconds, the default. That would be 42 million rows for 600 copies, so
    those get it for the last half hour, and one every ten minutes before. Every tenth environment has some failures.
    """
    copier.cursor.execute(
        f"""WITH probed AS MATERIALIZED (
              SELECT place, environment, e.live_since, s.slug LIKE 'service-%' AS is_copy,
                (SELECT coalesce(min(at), now()) FROM checks_proberound WHERE environment_id = e.id) AS first_at
              FROM places JOIN deployments_environment e ON e.id = environment
              JOIN deployments_service s ON s.id = service WHERE e.public_url <> ''
            ), ages AS (SELECT generate_series(10, 8 * 86400, 10) AS seconds), rounds AS (
              SELECT * FROM probed, ages WHERE NOT is_copy
              UNION ALL SELECT * FROM probed, ages WHERE is_copy AND (seconds <= 1800 OR seconds % 600 = 0)
            )
            INSERT INTO checks_proberound
              (id, organisation_id, environment_id, at, live_since, requests, failures, slowest_ms, version, detail,
               paths)
            SELECT uuidv7(), '{copier.organisation}', environment, at, CASE WHEN at >= live_since THEN live_since END,
              1, failures, 90, '', '', jsonb_build_object('/', jsonb_build_object(
                'requests', 1, 'failures', failures, 'latency_ms', 90, 'page', ''))
            FROM rounds, LATERAL (SELECT first_at - seconds * interval '1 second' AS at,
              (place % 10 = 0 AND seconds % 290 = 0)::int AS failures) round
            ORDER BY at"""
    )
    print(f"{copier.cursor.rowcount:8} checks_proberound", flush=True)


def _link_releases(copier: Copier) -> None:
    """Give each version of a service its own commit and a release, which its deployments share."""
    release_id = "md5(service_id || version)"
    unlinked = f"organisation_id = '{copier.organisation}' AND release_id IS NULL"
    copier.cursor.execute(
        f"""INSERT INTO deployments_release
              (id, organisation_id, service_id, key, version, commit, image_digest, first_deployed_at)
            SELECT {release_id}::uuid, organisation_id, service_id, 'commit:' || {release_id} || '00000000', version,
              {release_id} || '00000000', '', min(deployed_at)
            FROM deployments_deployment WHERE {unlinked} GROUP BY organisation_id, service_id, version;
            UPDATE deployments_deployment SET release_id = {release_id}::uuid, commit = {release_id} || '00000000',
              image_digest = '', is_linked = true WHERE {unlinked}"""
    )


def _copy_incidents(copier: Copier, template: Rollback, incidents: int) -> None:
    """Copy the template's incident as resolved incidents, spread over three years and all environments.

    Override values are SQL expressions; `k` is the copy's number and `places` lists the environments.
    """
    timestamp_sql = TIMESTAMP_SQL.format(k="k", most=incidents)
    overrides = {
        "service_id": "service",
        "environment_id": "environment",
        "number": "10000 + k",
        "suspect_id": "newest",
        "title": "(array['Share links fail', 'Exports time out'])[1 + k % 2] || ' ' || k",
        "severity": "'P' || (k % 4)",
        "state": "'resolved'",
        "next_update_at": "null",
        "detected": "false",
        "started_at": f"{timestamp_sql} - interval '9 minutes'",
        "declared_at": timestamp_sql,
        "resolved_at": f"{timestamp_sql} + interval '40 minutes'",
        "closed_at": f"{timestamp_sql} + interval '2 hours'",
    }
    source = f"generate_series(1, {incidents}) k JOIN places ON place = k % (SELECT count(*) FROM places) + 1"
    copier.copy("incidents_incident", f"t.id = '{template.incident_id}'", source, overrides)
    copier.copy(
        "incidents_affected",
        f"t.incident_id = '{template.incident_id}'",
        f"generate_series(1, {incidents}) k",
        {},
        ("id", "incident_id"),
    )


def _insert_incident_texts(copier: Copier, template: Rollback) -> None:
    """Give each copied incident three notes and two updates, and every fourth a draft post-mortem."""
    copier.cursor.execute(
        f"""CREATE TEMP TABLE copied_incidents AS SELECT *, '{template.requester_id}'::uuid AS author
            FROM incidents_incident WHERE organisation_id = '{copier.organisation}' AND number > 10000;
            INSERT INTO incidents_note
              (id, organisation_id, incident_id, author_id, text, occurred_at, created_at, recalled, corrections)
            SELECT gen_random_uuid(), organisation_id, id, author, text, declared_at, declared_at, false, 0
            FROM copied_incidents, unnest(ARRAY[
              'Support reports that order ORD-' || (690000 + number) || ' is affected. Trace ' || md5(id::text),
              (ARRAY['OperationalError: too many clients already', 'ReadTimeout: upstream did not respond',
                     'OOMKilled: memory limit exceeded'])[1 + number % 3] || ' (pid ' || number || ')',
              'Restarted the workers and watched the queue drain. Latency is back to normal.']) text;
            INSERT INTO communications_update
              (id, organisation_id, incident_id, author_id, audience, phase, text, created_at, routed_at, mailed_at)
            SELECT gen_random_uuid(), organisation_id, id, author, audience, 'resolved',
              'A fix is in place and delayed requests have been processed.', resolved_at, resolved_at, resolved_at
            FROM copied_incidents, unnest(ARRAY['internal', 'stakeholder']) audience;
            INSERT INTO postmortems_postmortem (id, organisation_id, incident_id, state, begun_at)
            SELECT pg_temp.key('postmortem', number), organisation_id, id, 'draft', closed_at
            FROM copied_incidents WHERE number % 4 = 0;
            INSERT INTO postmortems_wording (id, organisation_id, postmortem_id, number, author_id, written_at,
              summary, impact, causes, went_well, went_badly, chosen)
            SELECT gen_random_uuid(), organisation_id, pg_temp.key('postmortem', number), 1, author, closed_at,
              title, 'A third of all requests failed for 40 minutes.', 'The certificate of the proxy expired.',
              'The rollback was approved quickly.', 'No alert warned us beforehand.', '{{}}'
            FROM copied_incidents WHERE number % 4 = 0"""
    )


def _insert_subscribers(copier: Copier, subscribers: int) -> None:
    """Insert confirmed status page subscribers, five hours apart."""
    copier.cursor.execute(
        f"""INSERT INTO communications_subscription
              (id, organisation_id, address, asked_at, confirmed_at, paused_because)
            SELECT gen_random_uuid(), '{copier.organisation}', 'reader' || k || '@readers.example',
              now() - k * interval '5 hours', now() - k * interval '5 hours', ''
            FROM generate_series(1, {subscribers}) k"""
    )


def _copy_rollbacks(copier: Copier, template: Rollback, rollbacks: int, incidents: int) -> None:
    """Copy the template rollback with its plan, approval requests and steps, cycling through the copied incidents.

    Override values are SQL expressions; `k` is the copy's number and `pg_temp.key(id, k)` that copy's ID.
    """
    incident_index = f"k % {incidents} + 1"
    timestamp_sql = TIMESTAMP_SQL.format(k=incident_index, most=incidents)
    source = (
        f"generate_series(1, {rollbacks}) k JOIN places ON place = ({incident_index}) % (SELECT count(*) FROM places) "
        "+ 1"
    )
    scope_columns = {
        "service_id": "service",
        "environment_id": "environment",
        "incident_id": f"pg_temp.key('{template.incident_id}', {incident_index})",
    }
    step_requests_sql = (
        f"SELECT question_id FROM rollbacks_step WHERE rollback_id = '{template.pk}' AND question_id IS NOT NULL"
    )
    request_filter = f"('{template.approval_request_id}' = {{0}} OR {{0}} IN ({step_requests_sql}))"
    url = f"replace(t.url, '{template.pk}', pg_temp.key('{template.pk}', k)::text)"
    overrides = {
        **scope_columns,
        "url": url,
        "subject_id": "pg_temp.key(t.subject_id, k)::text",
        "beforehand_id": "null",
        "break_glass_id": "null",
    }
    copier.copy("rollbacks_plan", f"t.id = '{template.plan_id}'", f"generate_series(1, {rollbacks}) k", {})
    copier.copy("approvals_question", request_filter.format("t.id"), source, overrides)
    for table in APPROVAL_CHILD_TABLES:
        copier.copy(
            table,
            request_filter.format("t.question_id"),
            f"generate_series(1, {rollbacks}) k",
            {},
            ("id", "question_id", "seat_id"),
        )
    overrides = {
        **scope_columns,
        "number": "10000 + k",
        # `before` and `newest` are the environment's two latest releases, from the `places` table.
        "target_id": "before",
        "previous_id": "newest",
        "proposed_at": timestamp_sql,
        "approved_at": f"{timestamp_sql} + interval '3 minutes'",
        "first_call_at": f"{timestamp_sql} + interval '4 minutes'",
        "finished_at": f"{timestamp_sql} + interval '6 minutes'",
    }
    copier.copy("rollbacks_rollback", f"t.id = '{template.pk}'", source, overrides, ("id", "plan_id", "question_id"))
    keys = ("id", "rollback_id", "step_id", "question_id")
    for table in ROLLBACK_CHILD_TABLES:
        overrides = {"state": "'passed'", "wake_at": "null"} if table == "rollbacks_stage" else {}
        copier.copy(table, f"t.rollback_id = '{template.pk}'", f"generate_series(1, {rollbacks}) k", overrides, keys)


def _copy_audit_events(copier: Copier, template: Rollback, incidents: int) -> None:
    """Repeat the template incident's audit events for every incident."""
    copier.cursor.execute(
        f"""CREATE TEMP TABLE mould AS SELECT row_number() OVER (ORDER BY seq)::int AS place, * FROM timeline_event
            WHERE incident_id = '{template.incident_id}'"""
    )
    copier.cursor.execute("SELECT count(*) FROM mould")
    (template_count,) = copier.cursor.fetchone()
    timestamp_sql = TIMESTAMP_SQL.format(k="k", most=incidents) + " + i * interval '20 seconds'"
    for first in range(1, incidents + 1, 200):
        copier.cursor.execute(
            APPEND_EVENTS_SQL.format(
                organisation=copier.organisation,
                at=timestamp_sql,
                first=first,
                last=min(first + 199, incidents),
                events=EVENTS,
                moulds=template_count,
            )
        )
