"""The known-good register: four tests, what the host says, and what a text names."""

from datetime import timedelta
from typing import Any

import pytest
from django.utils import timezone

from apps.accounts.models import Organisation, Person
from apps.deployments import lifecycle
from apps.deployments.models import Deployment, Environment
from apps.deployments.production import host as hosted
from apps.deployments.production.traffic import colours
from apps.deployments.targets.candidates import SHOWN, known_good, resolve_target
from apps.deployments.targets.probe import probe_due, probe_targets
from apps.deployments.targets.suspects import suspects
from apps.providers.simulation import Simulators
from apps.timeline.audit_log import SYSTEM
from apps.timeline.exceptions import Unacceptable
from tests.deployments.conftest import browser, program
from tests.deployments.factories import DeploymentFactory, EnvironmentFactory, ServiceFactory
from tests.html import html_of
from tests.providers.factories import ConnectionFactory


@pytest.fixture(autouse=True)
def _ask_anew() -> None:
    hosted.forget()


@pytest.fixture
def served(mavericks: Organisation, simulators: Simulators) -> Environment:
    """Return production as the simulated host knows it: its connection, and nothing registered."""
    connection = ConnectionFactory(organisation=mavericks, simulators=simulators)
    service = ServiceFactory(organisation=mavericks, slug="portal")
    return EnvironmentFactory(service=service, connections={"hosting": connection})


def results(environment: Environment, version: str) -> dict[str, bool | None]:
    targets = known_good(environment, timezone.now() - timedelta(hours=1))
    target = next(one for one in targets if one.deployment.version == version)
    return {test.name: test.result for test in target.tests}


def test_each_test_is_answered_with_a_reason(production: Environment) -> None:
    DeploymentFactory(environment=production, version="v1", hours_ago=9, good=True, preview_reviewed=True)
    DeploymentFactory(environment=production, version="v2", hours_ago=5, good=False, preview_reviewed=False)
    DeploymentFactory(environment=production, version="v3")

    good = {"successful": True, "before_the_issue": True, "in_production": True, "preview_reviewed": True}
    assert results(production, "v1") == good
    assert results(production, "v2") == {**good, "successful": False, "preview_reviewed": False}
    assert results(production, "v3") == {
        "successful": None,
        "before_the_issue": False,
        "in_production": True,
        "preview_reviewed": None,
    }
    assert all(test.why.endswith(".") for target in known_good(production) for test in target.tests)


def test_targets_come_newest_first_and_say_why_not(production: Environment) -> None:
    DeploymentFactory(environment=production, version="v1", hours_ago=9, good=True)
    DeploymentFactory(environment=production, version="v2", hours_ago=5)
    DeploymentFactory(environment=production, version="v3", hours_ago=1, good=True)
    production.refresh_from_db()

    targets = known_good(production, timezone.now())

    assert [(one.deployment.version, one.known_good, one.because) for one in targets] == [
        ("v3", False, "It is what runs now."),
        ("v2", False, "Nobody has marked it as good."),
        ("v1", True, ""),
    ]


def test_without_a_name_the_newest_known_good_one_is_meant(production: Environment) -> None:
    DeploymentFactory(environment=production, version="v1", hours_ago=72, good=True)
    meant = DeploymentFactory(environment=production, version="v2", hours_ago=48, good=True)
    DeploymentFactory(environment=production, version="v3", hours_ago=24, good=False)
    DeploymentFactory(environment=production, version="v4", hours_ago=1, good=True)
    production.refresh_from_db()

    assert resolve_target(production, None, timezone.now() - timedelta(minutes=10)) == meant


def test_a_known_good_one_is_found_however_many_came_since(production: Environment) -> None:
    meant = DeploymentFactory(environment=production, hours_ago=72, good=True)
    began = timezone.now() - timedelta(hours=48)
    for _ in range(SHOWN + 1):
        DeploymentFactory(environment=production)
    production.refresh_from_db()

    assert resolve_target(production, None, began) == meant
    assert len(known_good(production)) == SHOWN


def test_an_older_target_is_known_where_the_host_lists_few_at_once(served: Environment, simulators: Simulators) -> None:
    oldest = list(hosted.ask_host(served).listed)[-1]
    hosted.forget()
    simulators.settings("vercel", deployments_page=1)
    meant = DeploymentFactory(environment=served, reference=oldest, hours_ago=9000, good=True)
    DeploymentFactory(environment=served)
    served.refresh_from_db()

    assert resolve_target(served, None, timezone.now()) == meant


def test_without_a_known_good_one_a_name_is_asked_for(production: Environment) -> None:
    DeploymentFactory(environment=production)

    with pytest.raises(Unacceptable, match="No earlier deployment is known to be good") as refused:
        resolve_target(production, "", timezone.now())

    assert refused.value.extra["field"] == "target"


def test_a_target_is_named_by_id_reference_or_version(production: Environment) -> None:
    meant = DeploymentFactory(environment=production, reference="dpl_x", version="v1")

    for name in (str(meant.pk), "dpl_x", " v1 "):
        assert resolve_target(production, name) == meant


@pytest.mark.parametrize("references", [("dpl_1", "dpl_2"), ("v1", "dpl_2")])
def test_an_ambiguous_name_is_refused(production: Environment, references: tuple[str, str]) -> None:
    meant, other = (DeploymentFactory(environment=production, version="v1", reference=each) for each in references)

    with pytest.raises(Unacceptable, match="Give its id") as refused:
        resolve_target(production, "v1")

    assert refused.value.code == "ambiguous"
    assert resolve_target(production, str(meant.pk)) == meant
    assert resolve_target(production, other.reference) == other


def test_a_foreign_and_an_unknown_target_look_the_same(production: Environment) -> None:
    foreign = DeploymentFactory()
    said = []
    for name in (str(foreign.pk), foreign.reference, "nothing", "\x00"):
        with pytest.raises(Unacceptable) as refused:
            resolve_target(production, name)
        said.append((refused.value.code, refused.value.message))

    assert set(said) == {("unknown_reference", "target: there is no such thing here.")}


def test_the_host_tells_what_it_can_still_serve(served: Environment, simulators: Simulators) -> None:
    candidates = hosted.ask_host(served)
    assert candidates is not None
    reference = next(iter(candidates.listed))
    DeploymentFactory(environment=served, reference=reference, version="there", hours_ago=3, good=True)
    DeploymentFactory(environment=served, reference="dpl_gone", version="gone", hours_ago=2, good=True)

    targets = {one.deployment.version: one for one in known_good(served)}

    assert (targets["there"].usable, targets["there"].state) == (True, "usable")
    assert targets["gone"].usable is False
    assert "no longer lists it" in targets["gone"].usable_reason


def test_the_page_works_while_the_host_is_away(mavericks: Organisation) -> None:
    away = ConnectionFactory(organisation=mavericks, base_url="http://127.0.0.1:1")
    environment = EnvironmentFactory(service=ServiceFactory(organisation=mavericks), connections={"hosting": away})
    DeploymentFactory(environment=environment, good=True, hours_ago=2)
    DeploymentFactory(environment=environment)
    environment.refresh_from_db()

    newest, older = known_good(environment)

    assert (older.known_good, older.usable, older.state) == (True, None, "unknown")
    assert probe_targets(environment).problem.startswith("Vercel could not be reached")


def test_a_look_ahead_keeps_what_the_host_said(served: Environment) -> None:
    listed = hosted.ask_host(served).listed
    reference = next(one.reference for one in listed.values() if one.served_production)
    DeploymentFactory(environment=served, version="new")
    old = DeploymentFactory(environment=served, reference=reference, version="old", hours_ago=50)
    assert old.served_at is None

    assert probe_due() == 1
    assert probe_due() == 0

    old.refresh_from_db()
    served.refresh_from_db()
    assert (old.usable, old.usable_reason) == (True, "Ready at Vercel.")
    assert old.checked_at is not None
    assert old.served_at is not None
    assert served.host_says["live"]


def test_the_page_shows_what_the_host_serves_and_not_what_was_registered(served: Environment, ivo: Person) -> None:
    DeploymentFactory(environment=served, reference="dpl_other", version="v9")
    host = probe_targets(served)
    served.refresh_from_db()
    page = html_of(browser(ivo).get("/services/portal/"))

    assert served.live.reference == host.live.reference
    assert f"<b data-live>{served.live.version}</b>" in page
    assert "Seen by Vercel" in page


def test_both_colours_stand_beside_what_is_live_with_their_shares(
    served: Environment, simulators: Simulators, ivo: Person
) -> None:
    host = hosted.ask_host(served)
    old = DeploymentFactory(environment=served, reference=host.live.reference, version="v-old", hours_ago=5)
    canary = next(reference for reference in host.listed if reference != old.reference)
    DeploymentFactory(environment=served, reference=canary, version="v-new")
    lifecycle.went_live(served, old, by=SYSTEM, pinned=False)
    page = html_of(browser(ivo).get("/services/portal/"))
    assert "Blue: <b>v-old</b> takes 100&nbsp;%" in page
    assert "Green: <b>v-new</b> takes 0&nbsp;%, and stands by" in page

    simulators.settings("vercel", rolling_release={"deployment": canary, "percent": 25})
    hosted.forget()
    probe_targets(served)
    told = program(ivo).get(f"/api/v1/services/portal/environments/{served.name}/traffic").json()["items"]
    assert [(one["colour"], one["version"], one["percent"]) for one in told] == [
        ("blue", "v-old", 75), ("green", "v-new", 25)
    ]  # fmt: skip


@pytest.mark.parametrize(
    ("said", "shares"),
    [
        ({}, [("blue", "v1", 100), ("green", "v2", 0)]),
        ({"shares": {"v1": 90, "v2": 10}}, [("blue", "v1", 90), ("green", "v2", 10)]),
        ({"addresses": {"app": "v2", "api": "v1"}}, [("blue", "v1", None), ("green", "v2", None)]),
        ({"addresses": {"app": "v1", "api": "v1"}}, [("blue", "v1", 100), ("green", "v2", 0)]),
        ({"shares": {"v1": 90, "unknown": 10}}, []),
        ({"moving_to": "v2", "stuck_reason": "It crashes."}, []),
    ],
)
def test_who_takes_what(said: dict[str, Any], shares: list[tuple[str, str, float | None]]) -> None:
    now = timezone.now()
    one, two = (
        Deployment(reference=name, version=name, deployed_at=now + timedelta(hours=at))
        for at, name in enumerate(("v1", "v2"))
    )
    assert [(each.name, each.deployment.version, each.percent) for each in colours(one, [two, one], said)] == shares
    assert colours(one, [one], {}) == []


def test_an_answer_from_before_the_last_change_is_no_disagreement(served: Environment, ivo: Person) -> None:
    release = DeploymentFactory(environment=served, reference="dpl_other")
    probe_targets(served)

    lifecycle.went_live(served, release, by=SYSTEM, pinned=True)

    assert "in doubt" not in browser(ivo).get("/services/portal/").content.decode()


def test_a_failed_look_changes_no_verdict(served: Environment, simulators: Simulators) -> None:
    reference = next(iter(hosted.ask_host(served).listed))
    release = DeploymentFactory(environment=served, reference=reference)
    probe_targets(served)
    release.refresh_from_db()
    found = (release.usable, release.checked_at)
    served.connections.get().connection.__class__.objects.update(base_url="http://127.0.0.1:1")
    hosted.forget()

    said = probe_targets(Environment.objects.get(pk=served.pk))

    release.refresh_from_db()
    assert said.problem
    assert (release.usable, release.checked_at) == found


def test_the_release_right_before_the_issue_is_suspected_first(production: Environment) -> None:
    began = timezone.now()
    DeploymentFactory(environment=production, version="v1", deployed_at=began - timedelta(days=30))
    DeploymentFactory(environment=production, version="v2", deployed_at=began - timedelta(days=4))
    DeploymentFactory(
        environment=production,
        version="v3",
        deployed_at=began - timedelta(seconds=220),
        flags=["share"],
        migrations=[{"id": "1", "kind": "additive", "reversible": True}],
    )
    DeploymentFactory(environment=production, version="v4", deployed_at=began + timedelta(minutes=5))

    found = suspects(production, began)

    assert [one.deployment.version for one in found] == ["v3", "v2", "v4"]
    assert found[0].why == ("The issue began 3 min 40 s after v3 went live. It brought 1 flag and 1 migration.")
    assert "only if that time is not exact" in found[2].why


def test_a_release_that_went_live_again_since_is_still_the_suspect(production: Environment) -> None:
    began = timezone.now() - timedelta(minutes=50)
    good = DeploymentFactory(environment=production, version="v1", hours_ago=9)
    bad = DeploymentFactory(environment=production, version="v2", deployed_at=began - timedelta(minutes=4))
    lifecycle.went_live(production, good, by=SYSTEM, pinned=True)
    lifecycle.went_live(production, bad, by=SYSTEM, pinned=False)

    assert [one.deployment.version for one in suspects(production, began)] == ["v2", "v1"]


def test_the_last_release_is_a_suspect_however_old(production: Environment) -> None:
    old = DeploymentFactory(environment=production, hours_ago=24 * 90)

    assert [one.deployment for one in suspects(production, timezone.now())] == [old]


def test_a_rollback_makes_its_target_the_live_one(production: Environment) -> None:
    old = DeploymentFactory(environment=production, hours_ago=9, good=True)
    DeploymentFactory(environment=production)
    lifecycle.went_live(production, old, by=SYSTEM, pinned=True)
    production.refresh_from_db()

    assert [one.because for one in known_good(production) if one.is_live] == ["It is what runs now."]
