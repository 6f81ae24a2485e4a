"""Finding one of many by typing: what fits, in any spelling, and only what the person may choose."""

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
from apps.accounts.on_call import rotations
from apps.accounts.pickers.form_fields import PickOne, PickSeveral, let_choose
from apps.accounts.pickers.registry import picker
from apps.accounts.pickers.spelling import RunTogether, run_together
from apps.incidents import lifecycle as incidents
from tests.accounts.conftest import sign_in
from tests.accounts.factories import PersonFactory, RoleFactory
from tests.deployments.factories import DeploymentFactory, EnvironmentFactory, ServiceFactory

MANY = 16  # one more than a plain list holds


class Asked(forms.Form):
    """A form with one field of each sort."""

    where = PickOne(label="Where")
    people = PickSeveral(label="Who", required=False)

    @property
    def cleaned(self) -> Any:
        """Who was chosen."""
        return self.is_valid() and self.cleaned_data["people"]


def asked(person: Person, **given: Any) -> Asked:
    """Return the form as a browser has sent it."""
    data = QueryDict(mutable=True)
    for name, values in given.items():
        data.setlist(name, [str(one) for one in values])
    form = Asked(data)
    let_choose(form, where=picker("environments", person), people=picker("people", person))
    return form


@pytest.fixture
def shops(team: Organisation) -> list[Any]:
    """Production of many services, and staging of the first."""
    services = [ServiceFactory(organisation=team, slug=f"shop-{one}", name=f"Shop {one}") for one in range(MANY)]
    EnvironmentFactory(service=services[0], name="staging", kind="staging")
    return [EnvironmentFactory(service=one) for one in services]


def test_a_name_is_read_here_as_in_postgres(db: None) -> None:
    chance = random.Random(20261224)
    signs = [*"aZ09 /-_.,'·–", "é", "e\u0301", "Ü", "ø", "ß", "Ж", "中", "ａ", "|", "\u00a0", "\t"]
    texts = ["".join(chance.choices(signs, k=chance.randint(0, 9))) for _ in range(300)]
    with connection.cursor() as cursor:
        written = RunTogether.template % {"expressions": "said"}
        cursor.execute(f"SELECT said, {written} FROM unnest(%s::text[]) AS said", [texts])
        differ = [(said, kept, run_together(said)) for said, kept in cursor.fetchall() if kept != run_together(said)]
    assert differ == []


def test_a_place_is_meant_in_any_spelling(ada: Person, shops: list[Any]) -> None:
    for typed in ("Shop 7 production", "shop-7 / production", " SHOP 7/Production ", "shop7production", shops[7].pk):
        assert asked(ada, where=[typed]).fields["where"].clean([str(typed)]) == shops[7]
    places = picker("places", ada)
    whole = (places.named(typed) for typed in ("shop 7", "all of Shop 7", f"service:{shops[7].service_id}"))
    assert set(whole) == {shops[7].service}


def test_a_person_is_found_without_accents_and_by_address(ada: Person, team: Organisation) -> None:
    jose = PersonFactory(organisation=team, name="José O'Brien-Müller", email="jose@harbour.example")
    people = picker("people", ada)
    for typed in ("jose", "obrien", "muller o'brien", "JOSE@harbour"):
        assert [one.thing for one in people.found(typed)] == [jose], typed
    assert people.named("jose o brien muller") == people.named("jose@harbour.example") == jose


def test_a_version_is_found_with_and_without_its_mark(ada: Person, shops: list[Any]) -> None:
    first, again, other = (
        DeploymentFactory(environment=shops[0], version=version, hours_ago=hours)
        for version, hours in (("v2.30.4", 9), ("v2.30.4", 2), ("2.3.04", 1))
    )
    releases = picker("releases", ada, shops[0].pk)
    assert [one.thing for one in releases.called("2.30.4")] == [again, first]
    assert [one.thing for one in releases.found("V2.30")] == [again, first]
    assert releases.named("V2.3.04") == other
    assert releases.named("2.30.4") is None  # it went out twice


def test_who_is_on_call_is_offered_first(ada: Person, team: Organisation) -> None:
    people = [PersonFactory(organisation=team, name=f"Zoe {number}") for number in range(MANY)]
    rotations.set_rotation(team, by=ada, duty="primary", people=[people[-1]])
    assert [one.thing for one in picker("people", ada).likely][:2] == [people[-1], ada]


def test_what_is_not_clear_comes_back_as_a_short_list(ada: Person, shops: list[Any]) -> None:
    form = asked(ada, where=["shop-0"])
    assert form.errors["where"] == ["“shop-0” can mean more than one environment. Choose which."]
    ticks = re.findall(r'type="radio" name="where" value="([^"]+)"', str(form["where"]))
    assert set(ticks[:2]) == {str(one.pk) for one in shops[0].service.environments.all()}
    assert ticks[2:] == [str(shops[10].pk)]  # a nought stands there too
    assert asked(ada, where=["shop-0", ticks[0]]).is_valid()
    assert not asked(ada, where=["shop-0", shops[3].pk]).is_valid()  # the tick is none of those
    unknown = asked(ada, where=["<b>Shop</b> 99"])
    assert unknown.errors["where"] == ["There is no environment “<b>Shop</b> 99” that you can choose."]
    assert "<b>" not in str(unknown["where"]) + str(unknown.errors)


def test_several_people_are_ticked_and_typed(ada: Person, rae: Person, shops: list[Any]) -> None:
    form = asked(ada, where=[shops[0].pk], people=[ada.pk, "Rae Reliability, ada@harbour.example"])
    assert form.is_valid()
    assert form.cleaned_data["people"] == [ada, rae]
    assert "people" in asked(ada, where=[shops[0].pk], people=["Rae Reliability, Nobody"]).errors
    assert "people" in asked(ada, where=[shops[0].pk], people=["harbour"]).errors
    assert asked(ada, where=[shops[0].pk], people=["harbour", rae.pk]).cleaned == [rae]
    assert asked(ada, where=[shops[0].pk], people=["a," * 101]).errors["people"][0].startswith("Choose at most 100")


def test_a_few_stay_a_plain_list(ada: Person, team: Organisation) -> None:
    environment = EnvironmentFactory(service=ServiceFactory(organisation=team, slug="shop", name="Shop"))
    shown = str(asked(ada, where=[environment.pk])["where"])
    assert f'<option value="{environment.pk}" selected>Shop production</option>' in shown
    assert "pick-one" not in shown


def test_nobody_finds_or_chooses_what_they_do_not_see(
    ada: Person, sam: Person, mallory: Person, team: Organisation, shops: list[Any]
) -> None:
    DeploymentFactory(environment=shops[0], version="v7")
    role = RoleFactory(organisation=team, slug="crew")
    role.group = grants.make_group(role)
    role.save()
    Grant.objects.create(organisation=team, role=role, rights=sorted(permission_codes.SCOPED), service=shops[3].service)
    grants.keep_in_step([role])
    nell = PersonFactory(organisation=team, roles=["crew"])
    nell = Person.objects.select_related("user", "organisation").get(pk=nell.pk)
    for name in ("environments", "places", "places-to-freeze", "services", "releases", "practice-places"):
        for person, seen in ((mallory, set()), (nell, {"Shop 3", "All of Shop 3", "Shop 3 production"})):
            found = picker(name, person, shops[0].pk if name == "releases" else "").found("shop")
            assert {one.text for one in found} <= seen, name
    assert not asked(nell, where=[shops[0].pk]).is_valid()
    browser = sign_in(sam)
    for name, status in (("people", 403), ("releases", 403), ("nothing", 404)):
        assert browser.get(f"/pickers/{name}/").status_code == status
    assert [one["text"] for one in sign_in(nell).get("/pickers/environments/?q=prod").json()["choices"]] == [
        "Shop 3 production"
    ]


PAGES = (
    "/incidents/new/", "/signals/", "/freezes/", "/authority/", "/people/on-call/", "/people/roles/founder/",
    "/figures/", "/rollbacks/",
)  # fmt: skip


def test_forms_cost_the_same_however_many_there_are(ada: Person, team: Organisation, shops: list[Any]) -> None:
    browser = sign_in(ada)
    DeploymentFactory(environment=shops[0], hours_ago=99, good=True)
    incident = incidents.declare(
        team, by=ada, title="Empty", severity="P2", service=shops[0].service, environment=shops[0]
    )
    pages = (*PAGES, incident.get_absolute_url())
    costs = []
    for more in (MANY, 60):
        for number in range(more):
            PersonFactory(organisation=team, name=f"Crew {more} {number:02}", roles=["stakeholder"])
            if more > MANY:
                EnvironmentFactory(service=ServiceFactory(organisation=team, slug=f"more-{number}"))
            DeploymentFactory(environment=shops[0], hours_ago=98 - number, version=f"v{more}.{number:02}")
        for path in pages:
            browser.get(path)
            with CaptureQueriesContext(connection) as asked_for:
                page = browser.get(path)
            costs.append((path, len(asked_for), len(page.content)))
    before, after = costs[: len(pages)], costs[len(pages) :]
    for (path, queries, size), (_, more_queries, more_size) in zip(before, after, strict=True):
        assert more_queries <= queries, path
        assert more_size < size + 1000, path
