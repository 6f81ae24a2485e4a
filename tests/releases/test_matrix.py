"""The release matrix, and the warning about a rolled-back release that is still live."""

from __future__ import annotations

from datetime import timedelta
from typing import Any
from urllib.parse import parse_qs, urlsplit

import pytest
from django.urls import reverse
from django.utils import timezone

from apps.accounts.models import Organisation, Person
from apps.deployments.models import Deployment, Environment, Pin
from apps.people.roles import changes
from apps.releases.marking import mark_unfit
from apps.releases.matrix import MAX_RECENT_RELEASES, build_matrix
from apps.releases.tracking import live_release
from apps.releases.tracking.live_release import record_went_live
from apps.timeline.audit_log import SYSTEM
from tests.accounts.factories import PersonFactory
from tests.db_snapshots import shared_rows
from tests.deployments.factories import DeploymentFactory, EnvironmentFactory, ServiceFactory
from tests.metrics.history_builder import HistoryBuilder
from tests.support.clients import make_api_client, sign_in


def deploy(environment: Environment, number: int, **fields: Any) -> Deployment:
    """Register release `number`. Higher numbers are newer."""
    fields = {"version": f"v{number}", "commit": f"{number:02d}" * 20, "hours_ago": 50 - number, "good": True, **fields}
    return DeploymentFactory(environment=environment, **fields)


def roll_back(environment: Environment, version: str) -> None:
    """Record a rollback as the hosting provider would report it."""
    environment.refresh_from_db()
    target = environment.deployments.get(version=version)
    live_release.mark_rolled_back(environment.live, target, by="someone in Vercel")
    record_went_live(environment, target, by=SYSTEM, pinned=False)


@pytest.fixture
@shared_rows()
def regions(mavericks: Organisation) -> tuple[Environment, Environment]:
    """Return eu, where v2 was rolled back to v1, and us, where v2 is live."""
    service = ServiceFactory(organisation=mavericks, slug="portal")
    eu, us = (EnvironmentFactory(service=service, name=name) for name in ("eu", "us"))
    for number in (1, 2):
        deploy(eu, number)
        deploy(us, number)
    roll_back(eu, "v1")
    return eu, us


def get_states(person: Person) -> dict[str, list[str]]:
    rows = make_api_client(person).get("/api/v1/services/portal/matrix").json()["environments"]
    return {row["name"]: [cell["state"] for cell in row["releases"]] for row in rows}


def follow_offer(person: Person, environment: Environment) -> tuple[str, dict[str, str]]:
    url = urlsplit(sign_in(person).get(f"/rollbacks/environments/{environment.pk}/")["Location"])
    return url.path, {name: values[0] for name, values in parse_qs(url.query).items()}


def test_matrix_has_a_state_for_each_release_and_environment(regions: Any, ivo: Person) -> None:
    eu, us = regions
    staging = EnvironmentFactory(service=eu.service, name="staging", kind="staging")
    mark_unfit(deploy(staging, 3), by=ivo, reason="Crashes")
    deploy(staging, 4)
    Pin.objects.create(
        organisation=eu.organisation, environment=us, deployment=us.deployments.get(version="v2"), since=timezone.now()
    )
    Environment.objects.filter(pk=us.pk).update(desired=deploy(us, 4))
    us.pins.update(is_enforced_by_provider=True)

    matrix = make_api_client(ivo).get("/api/v1/services/portal/matrix").json()

    assert [(release["version"], release["verdicts"]) for release in matrix["releases"]] == [
        ("v4", []),
        ("v3", ["known_bad"]),
        ("v2", ["rolled_back"]),
        ("v1", []),
    ]
    assert get_states(ivo) == {
        "eu": ["never_deployed", "never_deployed", "rolled_back", "live"],
        "us": ["rolling_out", "never_deployed", "live", "previously_deployed"],
        "staging": ["live", "known_bad", "never_deployed", "never_deployed"],
    }
    assert [cell["pinned"] for cell in matrix["environments"][1]["releases"]] == [False, False, True, False]


def test_matrix_is_bounded_and_keeps_an_old_live_release(regions: Any, django_assert_max_num_queries: Any) -> None:
    service = regions[0].service
    for index in range(3):
        environment = EnvironmentFactory(service=service, name=f"region-{index}")
        for number in range(3 + 3 * index, 11):
            deploy(environment, number)

    with django_assert_max_num_queries(7):  # one is for the release that was rolled back elsewhere
        matrix = build_matrix(service)

    versions = [column.release.version for column in matrix.columns]
    assert (versions[MAX_RECENT_RELEASES:], matrix.has_more) == (["v2", "v1"], True)


@pytest.mark.parametrize(("age_seconds", "is_current"), [(0, True), (31, False)])
def test_page_and_api_report_stale_facts(regions: Any, ivo: Person, age_seconds: int, is_current: bool) -> None:
    browser, api_client = sign_in(ivo), make_api_client(ivo)
    Environment.objects.update(live_source="host", live_seen_at=timezone.now() - timedelta(seconds=age_seconds))

    for path in ("", "matrix/", "now/"):
        assert ('data-current="true"' in browser.get(f"/services/portal/{path}").content.decode()) is is_current
    assert api_client.get("/api/v1/services/portal/matrix").json()["environments"][0]["is_current"] is is_current


def test_user_limited_to_one_environment_learns_nothing_about_the_other(regions: Any, mavericks: Organisation) -> None:
    eu, us = regions
    eu.name = "hidden-region"
    eu.save(update_fields=["name"])
    role = changes.create_role(mavericks, by=SYSTEM, name="Guest")
    changes.set_grant(role, us, permission_codes=["see", "see_internal"], by=SYSTEM)
    guest = PersonFactory(organisation=mavericks, roles=["guest"])
    browser, api_client = sign_in(guest), make_api_client(guest, "read")

    assert get_states(guest) == {"us": ["live", "previously_deployed"]}
    for path in ("/", "/services/portal/", "/services/portal/now/", "/services/portal/matrix/"):
        html = browser.get(path).content.decode()
        assert "Rolled-back release is still live" in html
        assert eu.name not in html
    origin = api_client.get("/api/v1/services/portal").json()["environments"][0]["rolled_back_elsewhere"]
    assert (origin["environment"], origin["rolled_back_by"]) == (None, None)


def test_warning_is_shown_until_the_release_is_replaced(regions: Any, ivo: Person) -> None:
    eu, us = regions
    history = HistoryBuilder(eu)
    history.target = eu.deployments.get(commit="01" * 20)
    incident = history.incident(timezone.now(), lasted=None)
    run = history.rollback(incident)
    browser, api_client, offer_url = sign_in(ivo), make_api_client(ivo), f"/rollbacks/environments/{us.pk}/"
    paths = ["/", "/services/portal/", incident.get_absolute_url(), f"/rollbacks/{run.pk}/still-running/"]

    assert [offer_url in browser.get(path).content.decode() for path in paths] == [True] * 4
    eu_json, us_json = api_client.get("/api/v1/services/portal").json()["environments"]
    assert (eu_json["rolled_back_elsewhere"], us_json["rolled_back_elsewhere"]["environment"]) == (None, "eu")
    assert follow_offer(ivo, us) == ("/rollbacks/new/", {"incident": str(incident.pk), "environment": str(us.pk)})
    assert browser.get(offer_url, follow=True).status_code == 200

    deploy(us, 3)
    assert [offer_url in browser.get(path).content.decode() for path in paths] == [False] * 4


@pytest.mark.core
def test_offer_prefills_a_new_incident_once_the_original_is_resolved(regions: Any, ivo: Person) -> None:
    eu, us = regions
    HistoryBuilder(eu).incident(timezone.now() - timedelta(hours=1))

    path, query = follow_offer(ivo, us)

    submission = sign_in(ivo).get(path, query).context["submission"]
    assert submission.declares_incident
    assert submission.incident.environment == us


def test_commit_that_was_deployed_under_two_versions_is_named_as_it_runs(
    regions: tuple[Environment, Environment],
) -> None:
    eu, _ = regions
    deploy(eu, 3, version="v1.1", commit="01" * 20)

    matrix = build_matrix(eu.service)
    assert [column.version for column in matrix.columns] == ["v2", "v1.1"]
    viewer = PersonFactory(organisation=eu.organisation, roles=["admin"])
    page = sign_in(viewer).get(reverse("releases:matrix", args=["portal"])).text
    assert '<span class="version">v1.1</span>' in page
    assert "as v1<" in page
