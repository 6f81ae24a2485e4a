"""What is live is what the host serves, whatever was registered: each story is told by the host's own hands."""

from __future__ import annotations

from datetime import timedelta
from typing import Any

import httpx
import pytest
from django.db import connection
from django.test.utils import CaptureQueriesContext
from django.utils import timezone

from apps.accounts.models import Organisation, Person
from apps.deployments import lifecycle
from apps.deployments.models import Environment
from apps.deployments.production import host as hosted
from apps.deployments.production import host_watch
from apps.deployments.production.live_status import state
from apps.deployments.production.live_sync import believe_address, believe_host
from apps.deployments.targets.candidates import known_good
from apps.providers.simulation import Simulators
from apps.timeline.audit_log import SYSTEM
from apps.timeline.models import Event
from rollback_portal.sdk.capabilities.hosting import HostedDeployment, Live
from tests.deployments.conftest import program
from tests.deployments.factories import DeploymentFactory, EnvironmentFactory, ServiceFactory
from tests.providers.factories import ConnectionFactory


@pytest.fixture
def served(mavericks: Organisation, simulators: Simulators) -> Environment:
    """Return production as the host knows it, looked at once, and nothing registered."""
    hosted.forget()
    connection = ConnectionFactory(organisation=mavericks, simulators=simulators)
    service = ServiceFactory(organisation=mavericks, slug="portal")
    return host_watch.look(EnvironmentFactory(service=service, connections={"hosting": connection}))


def now(environment: Environment) -> Environment:
    """Return production after a worker's next look."""
    Environment.objects.filter(pk=environment.pk).update(look_at=None)
    assert host_watch.look_due() == 1
    return Environment.objects.select_related("service", "live").get(pk=environment.pk)


def project(environment: Environment) -> str:
    return str(environment.connections.get().connection.settings["project_id"])


def other(environment: Environment) -> str:
    """Return a deployment that served production once and does not now."""
    listed = hosted.ask_host(environment, anew=True).listed.values()
    return next(
        one.reference for one in listed if one.served_production and one.reference != environment.live.reference
    )


def push(simulators: Simulators, environment: Environment, version: str, **order: Any) -> str:
    """Let somebody build a release at the host; returns its reference."""
    return str(simulators.do("vercel", "push", project=project(environment), version=version, **order)["deployment"])


def at_vercel(simulators: Simulators, method: str, path: str, **body: Any) -> None:
    """Do something at the host by its own API, as its dashboard does."""
    account = simulators.account("vercel")
    team = {"teamId": account["settings"]["team_id"]} if account["settings"].get("team_id") else {}
    token = {"Authorization": f"Bearer {account['credentials']['token']}"}
    url = simulators.address("vercel") + path
    httpx.request(method, url, params=team, json=body, headers=token).raise_for_status()


def register(person: Person, reference: str, version: str) -> Any:
    """Register a release as a pipeline does."""
    body = {"service": "portal", "environment": "production", "reference": reference, "version": version}
    return program(person).post("/api/v1/deployments", body, content_type="application/json")


def told(environment: Environment) -> list[str]:
    return list(Event.objects.filter(kind="deployment.seen_live").order_by("id").values_list("text", flat=True))


def test_what_nobody_registered_is_known_with_its_commit(served: Environment) -> None:
    assert served.live is not None
    assert served.live.found
    assert served.live.commit or served.live.summary
    assert state(served).is_current
    assert state(served).witness == "Vercel"


def test_a_release_that_was_built_and_only_staged_is_not_live(
    served: Environment, simulators: Simulators, ivo: Person
) -> None:
    assert served.live is not None
    at_vercel(simulators, "PATCH", f"/v9/projects/{project(served)}", autoAssignCustomDomains=False)
    built = push(simulators, served, "v9.1.0")

    answer = register(ivo, built, "v9.1.0").json()

    assert (answer["version"], answer["live"]) == ("v9.1.0", False)
    assert now(served).live == served.live
    assert told(served) == told(served)[:1]


def test_what_somebody_promotes_at_the_host_is_live_with_its_own_line(
    served: Environment, simulators: Simulators, ivo: Person
) -> None:
    before = served.live
    assert before is not None
    built = push(simulators, served, "v9.1.0", message="v9.1.0: hotfix")

    live = now(served).live

    assert live is not None
    assert (live.reference, live.version, live.found) == (built, "v9.1.0", True)
    line = f"v9.1.0 is live in portal production, says Vercel; before it was {before.version}. No rollback did it."
    assert told(served)[-1] == line
    assert register(ivo, built, "v9.1.0-named").json()["live"] is True
    assert lifecycle.Deployment.objects.get(reference=built).version == "v9.1.0-named"
    assert register(ivo, built, "v9.1.0-named").status_code == 409


def test_what_somebody_rolls_back_at_the_host_is_no_target_until_they_go_forward_to_it(
    served: Environment, simulators: Simulators
) -> None:
    bad = served.live
    assert bad is not None
    bad.good = True
    bad.save()
    at_vercel(simulators, "POST", f"/v9/projects/{project(served)}/rollback/{other(served)}")
    simulators.do("vercel", "arrive")
    assert now(served).live != bad
    bad.refresh_from_db()
    assert bad.taken_back_by.startswith("somebody at Vercel on ")
    assert not any(target.known_good for target in known_good(now(served), ask=False))

    at_vercel(simulators, "POST", f"/v10/projects/{project(served)}/promote/{bad.reference}")
    simulators.do("vercel", "arrive")
    assert now(served).live == bad
    bad.refresh_from_db()
    assert bad.taken_back_by == ""

    # Back to one that was itself taken back once: that takes the newer one back all the same.
    earlier = served.deployments.exclude(pk=bad.pk).get()
    served.deployments.filter(pk=earlier.pk).update(taken_back_by="RB-1 because of INC-1 on 1 Dec")
    at_vercel(simulators, "POST", f"/v9/projects/{project(served)}/rollback/{earlier.reference}")
    simulators.do("vercel", "arrive")
    assert now(served).live == earlier
    bad.refresh_from_db()
    assert bad.taken_back_by.startswith("somebody at Vercel on ")


def test_a_rolling_release_is_live_for_its_share(served: Environment, simulators: Simulators) -> None:
    old = served.live
    assert old is not None
    canary = next(one for one in hosted.ask_host(served, anew=True).listed if one != old.reference)
    simulators.settings("vercel", rolling_release={"deployment": canary, "percent": 25})

    rolling = now(served)
    assert (rolling.live.reference, state(rolling).percent) == (canary, 25)

    simulators.settings("vercel", rolling_release=False)
    assert now(served).live == old


def test_pinned_is_said_only_where_the_host_holds_new_releases_back(
    served: Environment, simulators: Simulators, ivo: Person
) -> None:
    old = DeploymentFactory(environment=served, reference=other(served), version="old", hours_ago=99, good=True)
    simulators.do("vercel", "move", project=project(served), deployment=old.reference)
    lifecycle.went_live(served, old, by=SYSTEM, pinned=True)
    now(served)
    place = program(ivo).get("/api/v1/services").json()["items"][0]["environments"][0]
    assert (place["pinned"], place["held"]["version"]) == (None, "old")

    at_vercel(simulators, "POST", f"/v9/projects/{project(served)}/rollback/{served.live.reference}")
    simulators.do("vercel", "arrive")
    now(served)
    place = program(ivo).get("/api/v1/services").json()["items"][0]["environments"][0]
    assert place["pinned"]["version"] == place["live"]["version"] == served.live.version

    newer = push(simulators, served, "v9.1.0")
    at_vercel(simulators, "POST", f"/v10/projects/{project(served)}/promote/{newer}")
    simulators.do("vercel", "arrive")
    assert not now(served).pins.filter(lifted_at=None).exists()


def test_a_host_that_is_away_changes_nothing_and_is_named(served: Environment) -> None:
    served.connections.get().connection.__class__.objects.update(base_url="http://127.0.0.1:1")

    later = now(served)

    assert later.live == served.live
    assert "Vercel could not be asked: Vercel could not be reached" in state(later).doubts[0]
    assert not state(later, timezone.now() + timedelta(minutes=2)).is_current


def test_the_public_address_tells_where_no_host_can(production: Environment) -> None:
    one = DeploymentFactory(environment=production, version="v1", hours_ago=3)
    two = DeploymentFactory(environment=production, version="v2", commit="abcdef1234")
    assert state(Environment.objects.get(pk=production.pk)).is_current is False

    assert seen_outside(production, "v1").live == one
    assert seen_outside(production, "abcdef1").live == two
    assert seen_outside(production, "v3").live.version == "v3"
    assert state(Environment.objects.get(pk=production.pk)).witness == "the public address"


def test_a_doubt_is_told_where_the_address_answers_with_another_release(served: Environment) -> None:
    Environment.objects.filter(pk=served.pk).update(live_since=timezone.now() - timedelta(hours=1))
    later = seen_outside(served, "v0.0.1")

    assert later.live == served.live
    assert state(later).doubts == (f"The public address answers with v0.0.1, not with {served.live}.",)


def test_a_release_goes_live_a_second_time_where_only_pipelines_tell(production: Environment, ivo: Person) -> None:
    for reference, version in (("a", "v1"), ("b", "v2"), ("a", "v1")):
        answer = register(ivo, reference, version)
        assert (answer.status_code, answer.json()["live"]) == (201, True)
    assert register(ivo, "a", "v1").status_code == 409


def test_a_pipeline_whose_clock_is_wrong_hides_no_later_release(production: Environment) -> None:
    minutes = timedelta(minutes=9)
    for version, ahead in (("v1", minutes), ("v2", timedelta()), ("v3", -minutes)):
        release = DeploymentFactory(environment=production, version=version, deployed_at=timezone.now() + ahead)
        assert Environment.objects.get(pk=production.pk).live == release


def seen_outside(environment: Environment, version: str) -> Any:
    """Let the outside probe see a version twice, and return production after it."""
    for seconds in (0, 10):
        place = Environment.objects.get(pk=environment.pk)
        believe_address(place, version, timezone.now() + timedelta(seconds=seconds))
    return Environment.objects.select_related("service", "live").get(pk=environment.pk)


def test_a_release_is_known_by_every_reference_that_the_host_has_for_it(served: Environment) -> None:
    registered = DeploymentFactory(environment=served, reference="3", version="v9.3.0")
    listed = HostedDeployment("1", timezone.now(), ready=True, served_production=None, aliases=("3", "5"))
    said = hosted.HostSays("Host", timezone.now(), dict.fromkeys(listed.references, listed), Live("1", "its pods"))
    assert believe_host(served, said).live == registered
    assert said.listed[registered.reference] is listed


def test_answers_that_change_nothing_cost_the_same_for_many_as_for_one(served: Environment) -> None:
    connection_used = served.connections.get().connection
    for _ in range(3):
        EnvironmentFactory(
            service=ServiceFactory(organisation=served.organisation), connections={"hosting": connection_used}
        )
    host_watch.look_due()
    asked = []
    for some in (Environment.objects.filter(pk=served.pk), Environment.objects.all()):
        some.update(look_at=None)
        with CaptureQueriesContext(connection) as queries:
            taken = host_watch.look_due()
        asked.append((taken, len(queries)))
    assert asked == [(1, asked[0][1]), (4, asked[0][1])]
    ages = [timezone.now() - each.live_seen_at for each in Environment.objects.all()]
    assert max(ages) < timedelta(seconds=5), "It is known how lately the host said so."
