"""An import stores the same rows and audit events as adding its rows one by one, with few statements per row."""

import csv
import io
import random
import re
from datetime import datetime, timedelta
from functools import partial

import pytest
from django.db import connection
from django.test.utils import CaptureQueriesContext
from django.utils import timezone

from apps.accounts import lifecycle
from apps.accounts.models import Person, Role, RoleAssignment, User
from apps.approvals.baseline.entries import load_changes
from apps.approvals.models import ApprovalRequest
from apps.core.exceptions import ApplicationError
from apps.deployments.events import DEPLOYMENT_REGISTERED
from apps.deployments.models import Deployment, Environment, LivePeriod, Pin, Release
from apps.health.models import Condition, ProbeRound
from apps.incidents.lifecycle.client_import import CLIENT_IMPORT
from apps.people.users.people_import import PEOPLE_IMPORTER
from apps.releases.importing.deployment_import import DEPLOYMENT_IMPORT
from apps.releases.importing.import_history import apply_history
from apps.releases.tracking.fix_blocks import start_fix_block
from apps.releases.tracking.live_release import record_went_live
from apps.releases.tracking.registration import register_deployment
from apps.timeline.audit_log import SYSTEM
from apps.timeline.consumers import HANDLERS, EventHandler, merging_wake_ups
from apps.timeline.models import Event
from apps.web.bulk_import.importer import ImportContext
from apps.web.bulk_import.preview import apply_import, build_preview
from tests.accounts.factories import PersonFactory, UserFactory
from tests.deployments.factories import DeploymentFactory, EnvironmentFactory, ServiceFactory
from tests.health.support.evidence import record_smoke_test
from tests.providers.factories import ConnectionFactory
from tests.releases.support.registration import get_commit, get_digest

pytestmark = pytest.mark.django_db

UUID_RE = re.compile(r"[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}")
UNIQUE_SUFFIX_RE = re.compile(r"(?<=~)[0-9a-f]{12}|(?<=EXT-)[0-9A-F]{6}|(?<= on )\d+ \w+, \d\d:\d\d")
EVENT_FIELDS = ("kind", "text", "details", "visibility", "actor_id", "subject_kind", "subject_id")
ENVIRONMENTS = ("empty", "older", "newer", "hosted", "polled", "pinned", "blocked", "failing")
VERDICTS = ("no_evidence", "verification_failed", "rolled_back", "known_bad", "unconfirmed", "possibly_faulty")


def preview_file(importer, admin, text):
    context = ImportContext(admin.organisation, admin)
    return build_preview(importer, context, text.encode()), context


def describe(rows, labels, started_at):
    """Return each row as text, with labels for IDs and a placeholder for the times of this test."""

    def describe_value(value):
        if isinstance(value, datetime):
            return "now" if value >= started_at else value.isoformat()
        text = UUID_RE.sub(lambda match: labels.get(match[0], "id"), str(value))
        return UNIQUE_SUFFIX_RE.sub("unique", text)

    return [{name: describe_value(value) for name, value in row.items()} for row in rows]


def create_history(admin, start):
    """Create an environment of one service for each name in ENVIRONMENTS, in the state that it names."""
    service = ServiceFactory(organisation=admin.organisation, slug="shop")
    hosting = ConnectionFactory(organisation=admin.organisation, name="Host")
    for name in ENVIRONMENTS:
        connections = {"hosting": hosting} if name in ("hosted", "polled") else {}
        environment = EnvironmentFactory(service=service, name=name, kind="production", connections=connections)
        if name == "empty":
            rounds = [(start + timedelta(hours=hour, seconds=-30), 1) for hour in range(60)]
            rounds += [(start + timedelta(hours=hour, seconds=-60), 0) for hour in range(60)]
            ProbeRound.objects.bulk_create(
                ProbeRound(organisation=admin.organisation, environment=environment, at=at, requests=1, failures=count)
                for at, count in rounds
            )
            continue
        first, live = (
            DeploymentFactory(
                environment=environment,
                version=f"v0.{number}.0",
                reference=f"old-{number}",
                commit=get_commit(str(number)),
                deployed_at=start + timedelta(hours=40 if name == "newer" else -10, minutes=number),
            )
            for number in (1, 2)
        )
        if name in ("older", "hosted"):  # a later row with the earlier commit is then a rollback
            environment.deployments.update(created_at=start - timedelta(hours=9))
        if name == "hosted":
            environment.deployments.update(confirmed=True, discovered=True)
        elif name == "polled":
            environment.deployments.filter(pk=first.pk).update(discovered=True, version="v1.3.0", commit="")
        elif name == "pinned":
            record_went_live(environment, first, by=SYSTEM, pinned=True)
        elif name == "blocked":
            start_fix_block(environment, live, first)
        elif name == "failing":
            record_smoke_test(environment, "failed")


def generate_deployments(seed, start):
    """Return a file in no order, with repeated names, equal times, shared commits and every kind of history."""
    generator = random.Random(seed)

    def sometimes(*values, chance=0.15):
        return generator.choice(values) if generator.random() < chance else ""

    rows = []
    for _ in range(70):
        number = generator.randint(1, 12)
        commit = get_commit(str(generator.choice([number, number, 1, 2])))
        rows.append({
            "version": sometimes("main", f"1.{number}.0", "v0.1.0") or f"v1.{number}.0",
            "reference": sometimes("old-1", *(f"dpl_{index}" for index in range(20)), chance=0.6),
            "deployed_at": (start + timedelta(hours=generator.randrange(60))).isoformat(),
            "service": "shop",
            "environment": generator.choice([*ENVIRONMENTS, "empty", "empty", "older"]),
            "commit": generator.choice([commit, commit, commit[:7], ""]),
            "image_digest": sometimes(get_digest(commit), get_digest("rebuild")),
            "status": sometimes("failed", "success"),
            "flags": sometimes("checkout; search"),
            "migrations": sometimes("[]", '[{"id": "0042", "kind": "additive", "reversible": true}]'),
            "losses": sometimes("Draft orders"),
            "env_changes": sometimes("API_URL"),
            "live_state": sometimes("live", "replaced", "never_live", chance=0.3),
            "verdicts": sometimes(*VERDICTS, chance=0.25),
            "rolled_back_to": f"v1.{generator.randint(1, 12)}.0",
            "proven_build": sometimes("yes"),
        })  # fmt: skip
    text = io.StringIO()
    writer = csv.DictWriter(text, list(rows[0]))
    writer.writeheader()
    writer.writerows(rows)
    return text.getvalue()


def register_one_by_one(preview, context):
    for row in sorted((row.entry.value for row in preview.new_rows), key=DEPLOYMENT_IMPORT.sort_key):
        fields = dict(row)
        environment, history = fields.pop("environment"), fields.pop("history")
        started_at = timezone.now()
        deployment = register_deployment(environment, by=context.by, may_go_live=history.may_go_live, **fields)
        apply_history(deployment, history, is_new=deployment.created_at >= started_at)
        Environment.objects.filter(pk=environment.pk).update(next_poll_at=None)


def load_deployment_state(organisation, started_at):
    tables = {
        model: model.objects.filter(organisation=organisation).order_by("pk")
        for model in (Environment, Deployment, LivePeriod, Condition, Pin, Release)
    }
    labels = {
        str(row.pk): f"{model.__name__} {index}" for model, rows in tables.items() for index, row in enumerate(rows)
    }
    # Which row a release keeps depends on when it is linked, so identify it by its deployments.
    for release in tables[Release].prefetch_related("deployments"):
        labels[str(release.pk)] = f"Release of {sorted(labels[str(row.pk)] for row in release.deployments.all())}"
    state = {model.__name__: describe(rows.values(), labels, started_at) for model, rows in tables.items()}
    state["Release"].sort(key=lambda row: row["id"])
    events = Event.objects.filter(organisation=organisation, subject_kind__in=["deployment", "environment"])
    return state | {"Event": describe(events.order_by("seq").values(*EVENT_FIELDS), labels, started_at)}


@pytest.mark.parametrize("seed", [1, 2])
def test_deployment_import_equals_single_registrations(seed):
    started_at = timezone.now()
    start = started_at.replace(microsecond=0) - timedelta(days=10)
    text = generate_deployments(seed, start)
    states = []
    for save in (register_one_by_one, apply_import):
        admin = PersonFactory(roles=["admin"], name="Ada")
        create_history(admin, start)
        Environment.objects.update(next_targets_poll_at=start, next_poll_at=start)
        preview, context = preview_file(DEPLOYMENT_IMPORT, admin, text)
        assert len(preview.new_rows) > 2 * DEPLOYMENT_IMPORT.batch_size
        assert not preview.invalid_rows
        save(preview, context)
        states.append(load_deployment_state(admin.organisation, started_at))
    for table, rows in states[0].items():
        assert states[1][table] == rows, table


def test_failing_batch_stores_nothing_and_keeps_the_earlier_batches():
    admin = PersonFactory(roles=["admin"])
    service = ServiceFactory(organisation=admin.organisation)
    production, staging = (
        EnvironmentFactory(service=service, name=name, kind=name) for name in ("production", "staging")
    )
    rows = [f"v1.{day}.0,2025-01-{day:02},{'staging' if day == 25 else 'production'}" for day in range(1, 31)]
    preview, context = preview_file(DEPLOYMENT_IMPORT, admin, "\n".join(["version,deployed_at,environment", *rows]))
    Environment.objects.filter(pk=staging.pk).update(archived_at=timezone.now())
    with pytest.raises(ApplicationError) as error:
        apply_import(preview, context)
    assert "Imported 20 of 30" in error.value.message
    production.refresh_from_db()
    assert (production.deployments.count(), production.live.version) == (20, "v1.20.0")


def add_one_by_one(preview, context):
    for entry in (row.entry.value for row in preview.new_rows):
        person = lifecycle.add_person(
            context.organisation, email=entry.email, name=entry.name, roles=entry.role_slugs, by=context.by
        )
        if entry.phone:
            lifecycle.change_contact(person, phone=entry.phone, by=context.by)


def load_people_state(organisation, started_at):
    people = Person.objects.filter(organisation=organisation).order_by("pk")
    labels = {str(person.pk): person.name for person in people}
    labels |= {str(role.pk): role.slug for role in Role.objects.filter(organisation=organisation)}
    tables = [
        people.values(),
        User.objects.filter(people__in=people).order_by("email").values("email", "name", "is_active"),
        RoleAssignment.objects.filter(organisation=organisation).order_by("pk").values(),
        ApprovalRequest.objects.filter(organisation=organisation).order_by("pk").values("title", "state", "subject_id"),
        [entry.as_json() for entry in load_changes(organisation.pk)],
        Event.objects.filter(organisation=organisation).order_by("seq").values(*EVENT_FIELDS)[1:],
    ]
    return [describe(rows, labels, started_at) for rows in tables]


@pytest.mark.parametrize("has_approver", [False, True])
def test_user_import_equals_single_additions(has_approver):
    started_at = timezone.now()
    roles = ["stakeholder", "technical-lead", "", "stakeholder; founder; cto"]
    rows = [f"u{index}@example.com,,{roles[index % 4]},{'+14155550100' if index % 3 else ''}" for index in range(13)]
    UserFactory(email="u4@example.com")
    states = []
    for save in (apply_import, add_one_by_one):
        admin = PersonFactory(roles=["admin"], name="Ada", email="ada@example.com")
        if has_approver:
            PersonFactory(organisation=admin.organisation, roles=["cto"], name="Ben", email="ben@example.com")
        message = save(*preview_file(PEOPLE_IMPORTER, admin, "\n".join(["email,name,roles,phone", *rows, rows[0]])))
        assert ApprovalRequest.objects.filter(organisation=admin.organisation).count() == (6 if has_approver else 0)
        if save is apply_import:
            assert ("pending approval" in message) == has_approver
        assert bool(load_changes(admin.organisation_id)) == has_approver
        states.append(load_people_state(admin.organisation, started_at))
    assert states[0] == states[1]


def test_merged_wake_ups_give_each_eager_handler_every_event(monkeypatch, django_capture_on_commit_callbacks):
    admin = PersonFactory(roles=["admin"])
    EnvironmentFactory(service=ServiceFactory(organisation=admin.organisation, slug="shop"))
    calls = []
    for name, batch_size in (("batch", 500), ("single", 1)):
        function = partial(lambda name, events: calls.append((name, len(events))), name)
        handler = EventHandler(name, frozenset({DEPLOYMENT_REGISTERED.name}), function, batch_size, is_eager=True)
        monkeypatch.setitem(HANDLERS, name, handler)
    rows = [f"v1.{day}.0,2025-01-{day:02},shop" for day in (1, 2, 3)]
    preview, context = preview_file(DEPLOYMENT_IMPORT, admin, "\n".join(["version,deployed_at,service", *rows]))
    with merging_wake_ups(), django_capture_on_commit_callbacks(execute=True):
        apply_import(preview, context)
    assert sorted(calls) == [("batch", 3), *[("single", 1)] * 3]


@pytest.mark.parametrize(
    ("importer", "heading", "row", "max_statements"),
    [
        (DEPLOYMENT_IMPORT, "version,deployed_at,service", "v1.{0}.0,2025-01-01T10:{0:02}:00Z,shop", 120),
        (PEOPLE_IMPORTER, "email,roles", "u{0}@example.com,technical-lead", 160),
        (CLIENT_IMPORT, "name", "Agency {0}", 20),
    ],
    ids=["deployments", "users", "clients"],
)
def test_statements_for_forty_rows(importer, heading, row, max_statements):
    admin = PersonFactory(roles=["admin"])
    EnvironmentFactory(service=ServiceFactory(organisation=admin.organisation, slug="shop"))
    preview, context = preview_file(importer, admin, "\n".join([heading, *map(row.format, range(40))]))
    assert len(preview.new_rows) == 40
    with CaptureQueriesContext(connection) as queries:
        apply_import(preview, context)
    assert len(queries) <= max_statements
