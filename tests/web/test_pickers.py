"""Autocomplete pickers: normalised matching and visibility."""

from __future__ import annotations

import random
import re
from typing import Any

import pytest
from django import forms
from django.db import connection
from django.http import QueryDict
from django.test.utils import CaptureQueriesContext

from apps.accounts import grants, permission_codes
from apps.accounts.models import Grant, Organisation, Person
from apps.core.pickers.form_fields import MultiplePickerField, PickerField, bind_pickers
from apps.core.pickers.normalisation import NormalisedName, normalise_name
from apps.incidents import lifecycle as incidents
from apps.people.on_call import rotations
from apps.web.pickers.registry import get_picker
from tests.accounts.factories import PersonFactory, RoleFactory
from tests.db_snapshots import shared_rows
from tests.deployments.factories import DeploymentFactory, EnvironmentFactory, ServiceFactory
from tests.support.clients import sign_in

MANY = 16  # one more than a plain select holds


class PickerForm(forms.Form):
    """A form with a single-value picker and a multi-value picker."""

    where = PickerField(label="Where")
    people = MultiplePickerField(label="Who", required=False)

    @property
    def cleaned(self) -> Any:
        """Return the selected people, or False if the form is invalid."""
        return self.is_valid() and self.cleaned_data["people"]


def build_form(person: Person, **fields: Any) -> PickerForm:
    """Return a bound form."""
    data = QueryDict(mutable=True)
    for name, values in fields.items():
        data.setlist(name, [str(value) for value in values])
    form = PickerForm(data)
    bind_pickers(form, where=get_picker("environments", person), people=get_picker("people", person))
    return form


@pytest.fixture
@shared_rows()
def shops(team: Organisation) -> list[Any]:
    """Create the services "Shop 0" to "Shop 15" and return their production environments. Shop 0 also has staging."""
    services = [
        ServiceFactory(organisation=team, slug=f"shop-{number}", name=f"Shop {number}") for number in range(MANY)
    ]
    EnvironmentFactory(service=services[0], name="staging", kind="staging")
    return [EnvironmentFactory(service=service) for service in services]


def test_python_and_postgres_normalise_names_identically(db: None) -> None:
    rng = random.Random(20261224)
    characters = [*"aZ09 /-_.,'·–", "é", "e\u0301", "Ü", "ø", "ß", "Ж", "中", "ａ", "|", "\u00a0", "\t"]
    texts = ["".join(rng.choices(characters, k=rng.randint(0, 9))) for _ in range(300)]
    with connection.cursor() as cursor:
        sql = NormalisedName.template % {"expressions": "raw_text"}
        cursor.execute(f"SELECT raw_text, {sql} FROM unnest(%s::text[]) AS raw_text", [texts])
        mismatches = [
            (text, normalised, normalise_name(text))
            for text, normalised in cursor.fetchall()
            if normalised != normalise_name(text)
        ]
    assert mismatches == []


def test_scope_name_resolves_in_any_spelling(ada: Person, shops: list[Any]) -> None:
    for query in ("Shop 7 production", "shop-7 / production", " SHOP 7/Production ", "shop7production", shops[7].pk):
        assert build_form(ada, where=[query]).fields["where"].clean([str(query)]) == shops[7]
    scope_picker = get_picker("places", ada)
    service_scopes = (
        scope_picker.resolve_instance(query)
        for query in ("shop 7", "Shop 7 (all environments)", f"service:{shops[7].service_id}")
    )
    assert set(service_scopes) == {shops[7].service}


def test_person_is_found_without_accents_and_by_email(ada: Person, team: Organisation) -> None:
    jose = PersonFactory(organisation=team, name="José O'Brien-Müller", email="jose@harbour.example")
    people = get_picker("people", ada)
    for query in ("jose", "obrien", "muller o'brien", "JOSE@harbour"):
        assert [choice.instance for choice in people.search(query)] == [jose], query
    assert people.resolve_instance("jose o brien muller") == people.resolve_instance("jose@harbour.example") == jose


def test_version_matches_with_or_without_v_prefix(ada: Person, shops: list[Any]) -> None:
    first, redeployment, other = (
        DeploymentFactory(environment=shops[0], version=version, hours_ago=hours)
        for version, hours in (("v2.30.4", 9), ("v2.30.4", 2), ("2.3.04", 1))
    )
    releases = get_picker("releases", ada, shops[0].pk)
    assert [choice.instance for choice in releases.find_by_name("2.30.4")] == [redeployment, first]
    assert [choice.instance for choice in releases.search("V2.30")] == [redeployment, first]
    assert releases.resolve_instance("V2.3.04") == other
    assert releases.resolve_instance("2.30.4") is None  # ambiguous: this version was deployed twice


def test_on_call_person_is_suggested_first(ada: Person, team: Organisation) -> None:
    people = [PersonFactory(organisation=team, name=f"Zoe {number}") for number in range(MANY)]
    rotations.set_rotation(team, by=ada, duty="primary", people=[people[-1]])
    assert [choice.instance for choice in get_picker("people", ada).suggestions][:2] == [people[-1], ada]


def test_ambiguous_input_offers_candidates(ada: Person, shops: list[Any]) -> None:
    # "shop-0" matches both the production and the staging environment of Shop 0.
    form = build_form(ada, where=["shop-0"])
    assert form.errors["where"] == ["“shop-0” matches more than one environment. Select one."]
    radio_values = re.findall(r'type="radio" name="where" value="([^"]+)"', str(form["where"]))
    assert set(radio_values[:2]) == {str(environment.pk) for environment in shops[0].service.environments.all()}
    assert radio_values[2:] == [str(shops[10].pk)]  # "10" also contains a zero
    # Resubmitting the text together with a selected candidate resolves the ambiguity.
    assert build_form(ada, where=["shop-0", radio_values[0]]).is_valid()
    assert not build_form(ada, where=["shop-0", shops[3].pk]).is_valid()  # not one of the candidates
    unknown = build_form(ada, where=["<b>Shop</b> 99"])
    assert unknown.errors["where"] == ["No available environment matches “<b>Shop</b> 99”."]
    assert "<b>" not in str(unknown["where"]) + str(unknown.errors)


def test_multi_picker_accepts_ids_and_typed_names(ada: Person, rae: Person, shops: list[Any]) -> None:
    form = build_form(ada, where=[shops[0].pk], people=[ada.pk, "Rae Reliability, ada@harbour.example"])
    assert form.is_valid()
    assert form.cleaned_data["people"] == [ada, rae]
    assert "people" in build_form(ada, where=[shops[0].pk], people=["Rae Reliability, Nobody"]).errors
    # "harbour" matches every email address, so it needs a selected candidate.
    assert "people" in build_form(ada, where=[shops[0].pk], people=["harbour"]).errors
    assert build_form(ada, where=[shops[0].pk], people=["harbour", rae.pk]).cleaned == [rae]
    assert (
        build_form(ada, where=[shops[0].pk], people=["a," * 101]).errors["people"][0].startswith("Select at most 100")
    )


def test_few_choices_render_as_select(ada: Person, team: Organisation) -> None:
    environment = EnvironmentFactory(service=ServiceFactory(organisation=team, slug="shop", name="Shop"))
    html = str(build_form(ada, where=[environment.pk])["where"])
    assert f'<option value="{environment.pk}" selected>Shop production</option>' in html
    assert "pick-one" not in html


def test_pickers_exclude_hidden_objects(
    ada: Person, sam: Person, mallory: Person, team: Organisation, shops: list[Any]
) -> None:
    DeploymentFactory(environment=shops[0], version="v7")
    # Nell's role has permissions only in Shop 3. Mallory belongs to another organisation.
    role = RoleFactory(organisation=team, slug="crew")
    role.group = grants.create_group(role)
    role.save()
    Grant.objects.create(
        organisation=team,
        role=role,
        permission_codes=sorted(permission_codes.SCOPED_PERMISSIONS),
        service=shops[3].service,
    )
    grants.sync_permissions([role])
    nell = PersonFactory(organisation=team, roles=["crew"])
    nell = Person.objects.select_related("user", "organisation").get(pk=nell.pk)
    for name in ("environments", "places", "places-to-freeze", "services", "releases", "practice-places"):
        for person, visible in ((mallory, set()), (nell, {"Shop 3", "Shop 3 (all environments)", "Shop 3 production"})):
            choices = get_picker(name, person, shops[0].pk if name == "releases" else "").search("shop")
            assert {choice.text for choice in choices} <= visible, name
    assert not build_form(nell, where=[shops[0].pk]).is_valid()
    # Sam, a stakeholder, may not search people or releases.
    browser = sign_in(sam)
    for name, status in (("people", 403), ("releases", 403), ("nothing", 404)):
        assert browser.get(f"/pickers/{name}/").status_code == status
    assert [choice["text"] for choice in sign_in(nell).get("/pickers/environments/?q=prod").json()["choices"]] == [
        "Shop 3 production"
    ]


PAGES = (
    "/incidents/", "/alert-rules/",
    "/incidents/new/", "/automatic-rollbacks/", "/freezes/", "/eligible-approvers/", "/people/on-call/",
    "/people/roles/founder/",
    "/incident-metrics/", "/rollbacks/", "/freezes/new/", "/automatic-rollbacks/alert-rules/",
    "/automatic-rollbacks/monitors/", "/automatic-rollbacks/user-reports/",
)  # fmt: skip


def test_query_count_and_page_size_do_not_grow_with_choices(ada: Person, team: Organisation, shops: list[Any]) -> None:
    browser = sign_in(ada)
    DeploymentFactory(environment=shops[0], hours_ago=99, good=True)
    incident = incidents.declare(
        team, by=ada, title="Empty", severity="P2", service=shops[0].service, environment=shops[0]
    )
    pages = (*PAGES, incident.get_absolute_url())
    costs = []
    # Measure each page twice: with 16 extra users and releases, then after adding 24 more of each and 24 services.
    for count in (MANY, 24):
        for number in range(count):
            PersonFactory(organisation=team, name=f"Crew {count} {number:02}", roles=["technical-lead"])
            if count > MANY:
                EnvironmentFactory(service=ServiceFactory(organisation=team, slug=f"more-{number}"))
            DeploymentFactory(environment=shops[0], hours_ago=98 - number, version=f"v{count}.{number:02}")
        for path in pages:
            browser.get(path)  # warm the caches
            with CaptureQueriesContext(connection) as captured:
                page = browser.get(path)
            costs.append((path, len(captured), len(page.content)))
    before, after = costs[: len(pages)], costs[len(pages) :]
    for (path, queries, size), (_, more_queries, more_size) in zip(before, after, strict=True):
        assert more_queries <= queries, path
        assert more_size < size + 1000, path
