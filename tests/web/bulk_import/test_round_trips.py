"""An export that is imported into another organisation is no more trusted than the original."""

from __future__ import annotations

import csv
import io
import json
import random
from datetime import timedelta
from itertools import cycle
from typing import Any

import pytest
from django.utils import timezone

from apps.accounts import lifecycle
from apps.accounts.models import Holiday, Person, Role, RoleAssignment
from apps.core.csv_files import FORMULA_PREFIXES, as_csv, unescape_cell
from apps.deployments.models import Deployment, Environment
from apps.incidents.lifecycle import identify, terms
from apps.people.on_call.working_days import set_calendar
from apps.playbooks.file_format import writer
from apps.playbooks.file_format.parser import parse, parse_json
from apps.releases.targets.eligibility import get_eligibility
from apps.releases.tracking.live_release import mark_rolled_back, set_live
from apps.releases.verdicts import get_verdict
from apps.rollbacks.planning.schema_compatibility import assess_target
from apps.timeline.audit_log import SYSTEM
from tests.accounts.factories import PersonFactory, RoleFactory
from tests.accounts.support.scoped_permissions import grant
from tests.deployments.factories import DeploymentFactory, EnvironmentFactory, ServiceFactory
from tests.incidents.factories import IncidentFactory
from tests.playbooks.examples import MINIMAL_PLAYBOOK
from tests.playbooks.factories import RevisionFactory
from tests.support.clients import make_api_client, sign_in

pytestmark = pytest.mark.core

SEED = 20270104
TEXTS = ("=1+1", "'=quoted", "@sum", "+1", "-2", "＝1", 'say "hi"', "a, b; c", "Zoë", "[EU] orders")
DESTRUCTIVE = {"id": "0042_drop_order_notes", "kind": "destructive", "reversible": False}
# The stored values that give a deployment each status, and the status that it has after the import.
CONDITIONS: list[tuple[dict[str, object], str]] = [
    ({}, "unverified"),
    ({"good": True}, "marked_good"),
    ({"verification_state": "verified"}, "unverified"),
    ({"good": False}, "known_bad"),
    ({"good": False, "discovered": True}, "known_bad"),
    ({"good": True, "verification_state": "failed"}, "verification_failed"),
    ({"good": True, "adverse_evidence_at": timezone.now()}, "possibly_faulty"),
    ({"good": True, "rolled_back_by": "RB-1 because of INC-1"}, "rolled_back"),
    ({"good": True, "confirmed": False}, "unconfirmed"),
]


def download(person: Person, path: str) -> str:
    """Return a CSV export, after checking that a spreadsheet would run none of its cells."""
    text = sign_in(person).get(path, {"format": "csv"}).content.decode()
    assert not [cell for row in csv.reader(io.StringIO(text)) for cell in row if cell.startswith(FORMULA_PREFIXES)]
    return text


def upload(person: Person, kind: str, text: str, expected_status: int = 200) -> dict[str, Any]:
    response = make_api_client(person).post(f"/api/v1/{kind}/import", text, content_type="text/csv")
    assert response.status_code == expected_status, response.content
    return response.json()


def copy_deployments(source: Person, target: Person) -> dict[str, Deployment]:
    upload(target, "deployments", download(source, "/deployments/import/"))
    return {row.reference: row for row in Deployment.objects.filter(organisation=target.organisation)}


def create_shop(person: Person) -> Environment:
    return EnvironmentFactory(service=ServiceFactory(organisation=person.organisation, slug="shop"))


@pytest.fixture
def old_shop(ada: Person) -> Environment:
    return create_shop(ada)


@pytest.fixture
def new_shop(mallory: Person) -> Environment:
    return create_shop(mallory)


@pytest.mark.parametrize("path", ["/people/import/", "/people/access/"])
def test_users_keep_their_status_and_gain_no_role(ada: Person, mallory: Person, path: str) -> None:
    generator = random.Random(SEED)
    expected = {}
    for name, status in zip(TEXTS, cycle(("invited", "deactivated", "active", "sso"))):
        slugs = generator.sample(["stakeholder", "technical-lead", "incident-commander"], 2)
        person = PersonFactory(organisation=ada.organisation, name=name, roles=slugs)
        if status == "deactivated":
            lifecycle.deactivate_person(person, by=SYSTEM)
        elif status == "invited":
            Person.objects.filter(pk=person.pk).update(active=False, membership="invited")
        elif status == "sso":
            RoleAssignment.objects.filter(person=person, role__slug=slugs.pop()).update(source="okta")
        if status in ("active", "sso") or (status == "invited" and path == "/people/import/"):
            expected[person.email] = (person.name, set(slugs))

    upload(mallory, "people", download(ada, path))

    imported = Person.objects.filter(organisation=mallory.organisation).exclude(email__in=[ada.email, mallory.email])
    assert {row.email: (row.name, {role.slug for role in row.roles.all()}) for row in imported} == expected
    assert all(row.is_invited for row in imported)


@pytest.mark.parametrize(("scope", "is_assigned"), [("environment", True), ("service", False), ("all", False)])
def test_role_with_a_wider_scope_is_not_assigned(
    ada: Person, mallory: Person, old_shop: Environment, new_shop: Environment, scope: str, is_assigned: bool
) -> None:
    grant(RoleFactory(organisation=ada.organisation, slug="crew", name="Crew, Admin"), "see", environment=old_shop)
    person = PersonFactory(organisation=ada.organisation, roles=["crew", "stakeholder"])
    for organisation in (ada.organisation, mallory.organisation):
        Role.objects.filter(organisation=organisation, slug="stakeholder").update(permission_codes=[])
    role = RoleFactory(organisation=mallory.organisation, slug="crew", name="Crew, Admin")
    if scope == "all":
        Role.objects.filter(pk=role.pk).update(permission_codes=["see"])
    else:
        grant(role, "see", **{scope: new_shop if scope == "environment" else new_shop.service})

    result = upload(mallory, "people", download(ada, "/people/import/"))

    imported = Person.objects.get(organisation=mallory.organisation, email=person.email)
    assert {role.slug for role in imported.roles.all()} == ({"crew", "stakeholder"} if is_assigned else {"stakeholder"})
    assert any(row["warnings"] for row in result["new"]) is not is_assigned


def test_deployments_keep_their_changes_and_verdicts(
    ada: Person, mallory: Person, old_shop: Environment, new_shop: Environment
) -> None:
    generator = random.Random(SEED)
    conditions = generator.sample(CONDITIONS * 3, len(CONDITIONS) * 3)  # more than one batch
    expected = {}
    for index, (values, status) in enumerate(conditions):
        migration = DESTRUCTIVE | {"id": generator.choice(TEXTS), "down": "a;\nb"}
        deployment = DeploymentFactory(
            environment=old_shop,
            hours_ago=100 - 2 * index,
            summary=generator.choice(TEXTS),
            image_digest=f"sha256:{generator.getrandbits(256):064x}",
            preview_reviewed=generator.choice([True, False, None]),
            migrations=generator.choice([None, [], [migration]]),
            losses=generator.sample(TEXTS, generator.randrange(3)),
            env_changes=generator.choice([[], ["API_URL"], [{"name": "KEY", "change": "removed"}]]),
        )
        Deployment.objects.filter(pk=deployment.pk).update(**values)
        expected[deployment.reference] = status

    imported = copy_deployments(ada, mallory)

    assert {reference: get_eligibility(row).status for reference, row in imported.items()} == expected
    names = [
        "summary",
        "image_digest",
        "preview_reviewed",
        "migrations",
        "has_migration_report",
        "losses",
        "env_changes",
    ]
    for original in old_shop.deployments.all():
        copy = imported[original.reference]
        assert [getattr(copy, name) for name in names] == [getattr(original, name) for name in names]


def test_rollback_across_an_imported_irreversible_migration_must_be_accepted(
    ada: Person, mallory: Person, old_shop: Environment, new_shop: Environment
) -> None:
    DeploymentFactory(environment=old_shop, reference="r1", hours_ago=216, good=True, migrations=[])
    DeploymentFactory(environment=old_shop, reference="r2", hours_ago=48, migrations=[DESTRUCTIVE])
    imported = copy_deployments(ada, mallory)
    new_shop.refresh_from_db()
    assert new_shop.live == imported["r2"]
    assert get_eligibility(imported["r1"]).is_known_good
    assert "0042" in assess_target(imported["r1"], new_shop.live).loss


@pytest.mark.parametrize("is_configuration_only", [False, True])
def test_rollback_target_stays_live_and_usable(
    ada: Person, mallory: Person, old_shop: Environment, new_shop: Environment, is_configuration_only: bool
) -> None:
    release = {"version": "1.0", "commit": "a" * 40}
    target = DeploymentFactory(environment=old_shop, reference="r1", hours_ago=9, good=True, **release)
    changes = release | {"env_changes": ["API_URL"]} if is_configuration_only else {"migrations": [DESTRUCTIVE]}
    faulty = DeploymentFactory(environment=old_shop, reference="r2", hours_ago=5, **changes)
    Deployment.objects.filter(pk=faulty.pk).update(verification_state="failed")
    old_shop.refresh_from_db()
    mark_rolled_back(faulty, target, by="RB-1 because of INC-1", for_incident=True)
    set_live(old_shop, target, since=timezone.now(), source=old_shop.live_source)

    imported = copy_deployments(ada, mallory)

    new_shop.refresh_from_db()
    assert new_shop.live == imported["r1"]
    assert [get_eligibility(imported[name]).status for name in ("r1", "r2")] == ["marked_good", "rolled_back"]
    assert imported["r2"].has_failed_verification
    assert bool(assess_target(imported["r1"], imported["r1"]).migrations) is not is_configuration_only
    assert sign_in(mallory).get("/services/shop/").status_code == 200


def test_incidents_still_count_against_imported_deployments(
    ada: Person, mallory: Person, old_shop: Environment, new_shop: Environment
) -> None:
    cause = DeploymentFactory(environment=old_shop, reference="cause", hours_ago=9, good=True)
    unproven = [DeploymentFactory(environment=old_shop, hours_ago=hours) for hours in (6, 3)]
    incident = IncidentFactory(environment=old_shop)
    identify(incident, by=PersonFactory(organisation=ada.organisation, roles=["incident-commander"]), suspect=cause)
    old_shop.live_periods.filter(deployment__in=unproven).update(serving_since=timezone.now())
    assert [get_eligibility(row).status for row in (cause, *unproven)] == ["incident_cause", *["no_evidence"] * 2]

    imported = copy_deployments(ada, mallory)

    assert get_verdict(imported["cause"]).kind == "known_bad"
    assert [get_eligibility(imported[row.reference]).status for row in unproven] == ["no_evidence"] * 2


def test_earlier_exports_keep_their_columns_and_still_import(mallory: Person, new_shop: Environment) -> None:
    header = "version,deployed_at,reference,service,environment,commit,author,summary,good,flags"
    assert download(mallory, "/deployments/import/").startswith(f"{header},")
    upload(mallory, "deployments", f"{header}\n1.0,2026-03-04T10:00:00+00:00,r1,shop,production,,,,yes,")
    deployment = new_shop.deployments.get()
    assert (deployment.good, deployment.has_migration_report, deployment.preview_reviewed) == (True, False, None)

    header = "email,name,first_name,last_name,roles,phone"
    assert download(mallory, "/people/import/").startswith(f"{header},")
    (row,) = upload(mallory, "people", f"{header}\nann@example.com,Ann,,,Stakeholder,")["new"]
    assert (row["summary"], row["details"]["status"]) == ("Ann (ann@example.com): Stakeholder", "unknown")


@pytest.mark.parametrize(
    ("column", "cell"),
    [
        ("migrations", json.dumps([DESTRUCTIVE])[:-5]),
        ("migrations", '[{"id": "0042"}]'),
        ("migrations", '["0042"]'),
        ("losses", "[1]"),
        ("verdicts", "verified"),
        ("live_state", "soon"),
    ],
)
def test_unreadable_restriction_rejects_the_row(mallory: Person, new_shop: Environment, column: str, cell: str) -> None:
    row = {"version": "1.0", "date": "2026-03-04", "service": "shop", column: cell}
    assert upload(mallory, "deployments", as_csv(list(row), [row]), 422)["code"] == "unreadable_rows"


def test_plain_text_is_a_loss_but_no_migration_report(mallory: Person, new_shop: Environment) -> None:
    text = "version,date,service,migrations,losses\n1.0,2026-03-04,shop,two,Order notes"
    (row,) = upload(mallory, "deployments", text)["new"]
    deployment = new_shop.deployments.get()
    assert (deployment.has_migration_report, deployment.losses, len(row["warnings"])) == (False, ["Order notes"], 1)


def test_retired_clients_are_not_added_again(ada: Person, mallory: Person) -> None:
    names = random.Random(SEED).sample(TEXTS, 6)
    terms.set_clients(ada.organisation, by=ada, names=TEXTS)
    terms.set_clients(ada.organisation, by=ada, names=names)
    upload(mallory, "clients", download(ada, "/incidents/settings/clients/import/"))
    assert {client.name for client in terms.list_clients(mallory.organisation_id)} == set(names)


def test_working_days_do_not_become_holidays(ada: Person, mallory: Person) -> None:
    days = [timezone.localdate() + timedelta(days=count) for count in random.Random(SEED).sample(range(2, 300), 14)]
    closed = list(zip(days[4:], TEXTS, strict=True))
    set_calendar(ada.organisation, by=ada, region="", closed=closed, extra_working_days=days[:4])
    upload(mallory, "business-days", download(ada, "/people/holidays/import/"))
    holidays = Holiday.objects.values_list("day", "name", "is_working_day")
    assert list(holidays.filter(organisation=mallory.organisation)) == list(
        holidays.filter(organisation=ada.organisation)
    )


@pytest.mark.parametrize("content_type", ["application/yaml", "text/markdown", "application/json"])
def test_published_playbook_is_imported_as_an_equal_draft(ada: Person, mallory: Person, content_type: str) -> None:
    document = writer.to_document(parse(MINIMAL_PLAYBOOK)) | {"summary": " ".join(random.Random(SEED).sample(TEXTS, 5))}
    revision = RevisionFactory(
        organisation=ada.organisation, content=writer.to_yaml(parse_json(document)), published=True
    )
    editor = PersonFactory(organisation=mallory.organisation, roles=["reliability-partner"])
    path = f"/api/v1/playbooks/{revision.playbook.slug}/revisions/1"
    exported = make_api_client(ada).get(path, headers={"Accept": content_type})
    body = json.dumps(exported.json()["definition"]) if content_type == "application/json" else exported.content

    imported = make_api_client(editor).post("/api/v1/playbooks", body, content_type=content_type).json()

    assert (imported["state"], imported["content_hash"]) == ("draft", revision.content_hash)


def test_escaping_is_reversible_and_leaves_no_formula() -> None:
    generator = random.Random(SEED)
    for _ in range(500):
        text = "".join(generator.choices("'= +-@|＝a\"", k=generator.randint(1, 4)))
        _header, (cell,) = csv.reader(io.StringIO(as_csv(["text"], [{"text": text}])))
        assert not cell.lstrip().startswith(FORMULA_PREFIXES)
        assert unescape_cell(cell) == text
