"""Fills an organisation of a demo with three busy years of large companies: one real rollback, copied many times.

People, roles and playbooks are made by the product's own functions. The rest are copies in SQL of the rows that belong
to one finished rollback, in one transaction with the triggers off. The record is chained as its trigger does it, so
that `audit verify` still holds. For measurements only: nobody has lived through these incidents.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field

from django.conf import settings
from django.db import OperationalError, connections
from django.db.backends.utils import CursorWrapper

from apps.accounts import lifecycle as accounts
from apps.accounts.models import Organisation, Person, Role
from apps.accounts.roles.changes import create_role
from apps.incidents.models import Incident
from apps.playbooks import lifecycle as playbooks
from apps.playbooks.file_format.parser import parse
from apps.playbooks.models import Playbook
from apps.rollbacks import lifecycle, proposals
from apps.rollbacks.models import Rollback
from apps.timeline.audit_log import SYSTEM
from tests.benchmarks.crew import until

# What one large company has.
PEOPLE, PLAYBOOKS, SERVICES, INCIDENTS, ROLLBACKS, SUBSCRIBERS = 50, 30, 30, 300, 500, 500
ROLES = 40  # however many people there are
RELEASES, ROUNDS, EVENTS = 100, 200, 160  # of each environment, of its probe, and of each incident
OF_A_ROLLBACK = ("rollbacks_step", "rollbacks_attempt", "rollbacks_stage")  # without their logs, a million lines
OF_A_QUESTION = ("approvals_seat", "approvals_rung", "approvals_vote")
TABLES = (
    "deployments_service", "deployments_environment", "deployments_environmentconnection", "deployments_deployment",
    "incidents_incident", "incidents_affected", "approvals_question", *OF_A_QUESTION, "rollbacks_plan",
    "rollbacks_rollback", *OF_A_ROLLBACK, "communications_subscription", "checks_proberound", "timeline_event",
)  # fmt: skip
AT = "(now() - interval '3 years' + ({k}) * interval '3 years' / {most})"  # when the k-th of them was
SEQUENCE = """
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
    """Give it what so many large companies have. Takes minutes; the demo may go on running meanwhile."""
    mould = finished_rollback(slug)
    organisation, incidents = mould.organisation, INCIDENTS * companies
    _people(organisation, PEOPLE * companies)
    _playbooks(organisation, PLAYBOOKS * companies)
    owner = connections["owner" if "owner" in settings.DATABASES else "default"]
    with owner.cursor() as cursor:
        _hold(cursor)
        copier = Copier(cursor, str(organisation.pk))
        copier.without_triggers("DISABLE")
        _places(copier, mould, SERVICES * companies)
        _releases(copier, mould)
        _incidents(copier, mould, incidents)
        _subscribers(copier, SUBSCRIBERS * companies)
        _rollbacks(copier, mould, ROLLBACKS * companies, incidents)
        _record(copier, mould, incidents)
        copier.without_triggers("ENABLE")
        cursor.execute("COMMIT")
        cursor.execute("VACUUM ANALYZE")


def _hold(cursor: CursorWrapper) -> None:
    """Begin, with every table held; where the demo's worker was about to hold them too, Postgres ends one of both."""
    cursor.execute("SET statement_timeout = 0")
    for last in (False, False, False, True):
        try:
            cursor.execute(f"BEGIN; LOCK TABLE {', '.join(TABLES)}")
            return
        except OperationalError:
            cursor.execute("ROLLBACK")
            if last:
                raise


def finished_rollback(slug: str) -> Rollback:
    """Return a rollback that has succeeded. The first time one is approved here, and the demo's worker runs it."""
    organisation = Organisation.objects.get(slug=slug)
    rows = Rollback.objects.filter(organisation=organisation, kind="rollback")
    if rows.exists():
        return rows.filter(state="succeeded").order_by("number")[0]
    incident = Incident.objects.filter(organisation=organisation).select_related("environment__live")[0]
    commander = Person.objects.filter(organisation=organisation, roles__slug="incident-commander")[0]
    revision = Playbook.objects.get(organisation=organisation, slug="portal-release-rollback").published
    assert revision is not None
    target = proposals.target_of(incident, revision, None)
    made = proposals.propose(*proposals.prepare(incident, by=commander, revision=revision, target=target, inputs={}))
    said = {"decision": "approve", "plan_hash": made.plan_hash, "accepts": made.question.losses}
    for seat in made.question.seats.all():
        voter = Person.objects.filter(organisation=organisation, roles__slug__in=seat.roles).exclude(pk=commander.pk)[0]
        lifecycle.vote(made, by=voter, confirm=made.question.confirm, **said)
    until(lambda: rows.get().state in ("succeeded", "failed"), 600, every=1)
    return rows.get(state="succeeded")


@dataclass
class Copier:
    """Copies rows of one organisation, each time with new keys, and with what `over` says of a column."""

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

    def without_triggers(self, word: str) -> None:
        """Turn the triggers of all these tables off or on. The tables' constraints hold all the time."""
        self.cursor.execute("SET CONSTRAINTS ALL IMMEDIATE")
        for table in TABLES:
            self.cursor.execute(f"ALTER TABLE {table} {word} TRIGGER USER")

    def copy(self, table: str, where: str, source: str, over: Mapping[str, str], keys: Sequence[str] = ("id",)) -> None:
        """Insert the rows of `where` once for each `k` of `source`; the columns `keys` get keys of their own."""
        said = {
            f'"{name}"': over.get(name, f"pg_temp.key(t.{name}::text, k)" if name in keys else f't."{name}"')
            for name in self.columns[table]
        }
        self.cursor.execute(
            f"""INSERT INTO {table} ({", ".join(said)}) SELECT {", ".join(said.values())}
                FROM {table} t, {source} WHERE {where}"""
        )
        print(f"{self.cursor.rowcount:8} {table}", flush=True)


def _people(organisation: Organisation, people: int) -> None:
    rights = Role.objects.get(organisation=organisation, slug="on-call-engineer").rights
    for number in range(Role.objects.filter(organisation=organisation).count(), ROLES):
        create_role(
            organisation,
            name=f"Team {number:02d} engineer",
            duties="Answers for its services.",
            rights=rights,
            by=SYSTEM,
        )
    roles = list(
        Role.objects.filter(organisation=organisation, name__startswith="Team ").values_list("slug", flat=True)
    )
    for number in range(Person.objects.filter(organisation=organisation).count(), people):
        held = [roles[number % len(roles)], roles[(number * 7 + 3) % len(roles)]][: 1 + number % 2]
        email = f"person{number}@{organisation.slug}.example"
        accounts.add_person(organisation, email=email, name=f"Person {number:03d} Example", roles=held, by=SYSTEM)


def _playbooks(organisation: Organisation, many: int) -> None:
    moulds = list(
        Playbook.objects.filter(organisation=organisation, published__isnull=False).select_related("published")
    )
    for number in range(len(moulds), many):
        old = moulds[number % len(moulds)]
        assert old.published is not None
        text = old.published.content.replace(old.slug, f"{old.slug}-{number}").replace(
            old.name, f"{old.name} {number}", 1
        )
        playbooks.keep_shipped(organisation, text, parse(text), by=SYSTEM)


def _places(copier: Copier, mould: Rollback, services: int) -> None:
    """Make services like the mould's, each with production and staging; `places` numbers all environments."""
    many, own = f"generate_series(1, {services}) k", str(mould.environment_id)
    names = {"slug": "'service-' || k", "name": "'Service ' || lpad(k::text, 3, '0')"}
    copier.copy("deployments_service", f"t.id = '{mould.service_id}'", many, names)
    for kind in ("production", "staging"):
        key = f"pg_temp.key('{own}{kind}', k)"
        over = {
            "id": key,
            "service_id": f"pg_temp.key('{mould.service_id}', k)",
            "live_id": "null",
            "name": f"'{kind}'",
            "kind": f"'{kind}'",
        }
        copier.copy("deployments_environment", f"t.id = '{own}'", many, over)
        over = {"id": f"pg_temp.key(t.id || '{kind}', k)", "environment_id": key}
        copier.copy("deployments_environmentconnection", f"t.environment_id = '{own}'", many, over)
    copier.cursor.execute(
        f"""CREATE TEMP TABLE places AS SELECT row_number() OVER (ORDER BY e.created_at, e.id)::int AS place,
            e.id AS environment, e.service_id AS service, null::uuid AS newest, null::uuid AS before
            FROM deployments_environment e WHERE e.organisation_id = '{copier.organisation}';
            INSERT INTO deployments_freezeswitch (id, organisation_id, environment_id, frozen, generation)
            SELECT gen_random_uuid(), '{copier.organisation}', environment, false, 0 FROM places
            WHERE environment NOT IN
              (SELECT environment_id FROM deployments_freezeswitch WHERE environment_id IS NOT NULL)"""
    )


def _releases(copier: Copier, mould: Rollback) -> None:
    """Give each environment its releases, one in eleven days, all of them good."""
    at = "now() - k * interval '11 days' - place * interval '7 minutes'"
    over = {
        "id": "pg_temp.key('release' || place, k)", "service_id": "service", "environment_id": "environment",
        "reference": "'dpl_' || place || '_' || k", "version": f"'v3.' || ({RELEASES} - k) || '.0'", "deployed_at": at,
        "created_at": at, "good": "true", "usable": "null", "checked_at": "null",
    }  # fmt: skip
    source = f"places, generate_series(0, {RELEASES - 1}) k"
    copier.copy(
        "deployments_deployment",
        f"t.id = '{mould.target_id}' AND environment <> '{mould.environment_id}'",
        source,
        over,
    )
    newest = """(SELECT id FROM deployments_deployment WHERE environment_id = environment
                 ORDER BY deployed_at DESC OFFSET {} LIMIT 1)"""
    copier.cursor.execute(
        f"""UPDATE places SET newest = {newest.format(0)}, before = {newest.format(1)};
            UPDATE deployments_environment e SET live_id = newest, live_since = now() - place * interval '7 minutes'
            FROM places WHERE environment = e.id AND live_id IS NULL;
            INSERT INTO checks_proberound
              (id, organisation_id, environment_id, at, requests, failures, slowest_ms, version, detail)
            SELECT gen_random_uuid(), '{copier.organisation}', environment, now() - i * interval '1 minute',
              1, 0, 90, '', ''
            FROM places, generate_series(1, {ROUNDS}) i WHERE environment <> '{mould.environment_id}'"""
    )


def _incidents(copier: Copier, mould: Rollback, incidents: int) -> None:
    at = AT.format(k="k", most=incidents)
    over = {
        "service_id": "service", "environment_id": "environment", "number": "10000 + k", "suspect_id": "newest",
        "title": "(array['Share links fail', 'Exports time out'])[1 + k % 2] || ' ' || k",
        "severity": "'P' || (k % 4)", "state": "'resolved'", "next_update_at": "null", "detected": "false",
        "started_at": f"{at} - interval '9 minutes'", "declared_at": at, "resolved_at": f"{at} + interval '40 minutes'",
        "closed_at": f"{at} + interval '2 hours'",
    }  # fmt: skip
    source = f"generate_series(1, {incidents}) k JOIN places ON place = k % (SELECT count(*) FROM places) + 1"
    copier.copy("incidents_incident", f"t.id = '{mould.incident_id}'", source, over)
    copier.copy(
        "incidents_affected",
        f"t.incident_id = '{mould.incident_id}'",
        f"generate_series(1, {incidents}) k",
        {},
        ("id", "incident_id"),
    )


def _subscribers(copier: Copier, subscribers: int) -> None:
    copier.cursor.execute(
        f"""INSERT INTO communications_subscription
              (id, organisation_id, address, asked_at, confirmed_at, paused_because)
            SELECT gen_random_uuid(), '{copier.organisation}', 'reader' || k || '@readers.example',
              now() - k * interval '5 hours', now() - k * interval '5 hours', ''
            FROM generate_series(1, {subscribers}) k"""
    )


def _rollbacks(copier: Copier, mould: Rollback, rollbacks: int, incidents: int) -> None:
    about = f"k % {incidents} + 1"
    at = AT.format(k=about, most=incidents)
    source = f"generate_series(1, {rollbacks}) k JOIN places ON place = ({about}) % (SELECT count(*) FROM places) + 1"
    here = {
        "service_id": "service",
        "environment_id": "environment",
        "incident_id": f"pg_temp.key('{mould.incident_id}', {about})",
    }
    asked = f"SELECT question_id FROM rollbacks_step WHERE rollback_id = '{mould.pk}' AND question_id IS NOT NULL"
    questions = f"('{mould.question_id}' = {{0}} OR {{0}} IN ({asked}))"
    url = f"replace(t.url, '{mould.pk}', pg_temp.key('{mould.pk}', k)::text)"
    over = {
        **here,
        "url": url,
        "subject_id": "pg_temp.key(t.subject_id, k)::text",
        "beforehand_id": "null",
        "break_glass_id": "null",
    }
    copier.copy("rollbacks_plan", f"t.id = '{mould.plan_id}'", f"generate_series(1, {rollbacks}) k", {})
    copier.copy("approvals_question", questions.format("t.id"), source, over)
    for table in OF_A_QUESTION:
        copier.copy(
            table,
            questions.format("t.question_id"),
            f"generate_series(1, {rollbacks}) k",
            {},
            ("id", "question_id", "seat_id"),
        )
    over = {
        **here, "number": "10000 + k", "target_id": "before", "previous_id": "newest", "proposed_at": at,
        "approved_at": f"{at} + interval '3 minutes'", "first_call_at": f"{at} + interval '4 minutes'",
        "finished_at": f"{at} + interval '6 minutes'",
    }  # fmt: skip
    copier.copy("rollbacks_rollback", f"t.id = '{mould.pk}'", source, over, ("id", "plan_id", "question_id"))
    keys = ("id", "rollback_id", "step_id", "question_id")
    for table in OF_A_ROLLBACK:
        over = {"state": "'passed'", "wake_at": "null"} if table == "rollbacks_stage" else {}
        copier.copy(table, f"t.rollback_id = '{mould.pk}'", f"generate_series(1, {rollbacks}) k", over, keys)


def _record(copier: Copier, mould: Rollback, incidents: int) -> None:
    """Tell of each incident what was told of the mould's, again and again."""
    copier.cursor.execute(
        f"""CREATE TEMP TABLE mould AS SELECT row_number() OVER (ORDER BY seq)::int AS place, * FROM timeline_event
            WHERE incident_id = '{mould.incident_id}'"""
    )
    copier.cursor.execute("SELECT count(*) FROM mould")
    (moulds,) = copier.cursor.fetchone()
    at = AT.format(k="k", most=incidents) + " + i * interval '20 seconds'"
    for first in range(1, incidents + 1, 200):
        copier.cursor.execute(
            SEQUENCE.format(
                organisation=copier.organisation,
                at=at,
                first=first,
                last=min(first + 199, incidents),
                events=EVENTS,
                moulds=moulds,
            )
        )
