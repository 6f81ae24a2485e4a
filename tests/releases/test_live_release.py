"""The live release is what the host serves, whatever was registered; tests make changes at the host."""

from __future__ import annotations

from datetime import timedelta
from typing import Any

import pytest
from django.db import connection
from django.test.utils import CaptureQueriesContext
from django.utils import timezone

from apps.accounts.models import Person
from apps.deployments.models import Deployment, Environment
from apps.releases.targets.candidates import list_targets
from apps.releases.tracking import host as hosted
from apps.releases.tracking import host_polling, poll_schedule
from apps.releases.tracking.live_release import record_went_live
from apps.releases.tracking.live_status import get_live_status
from apps.releases.tracking.live_sync import apply_host_report, apply_url_report
from apps.timeline.audit_log import SYSTEM
from apps.timeline.models import Event
from rollback_portal.sdk.capabilities.hosting import HostedDeployment, LiveRelease
from rollback_portal.simulators import Simulators
from tests.deployments.factories import DeploymentFactory, EnvironmentFactory, ServiceFactory
from tests.providers.factories import redirect_connection
from tests.releases.support.live_release import (
    call_vercel,
    find_former_live_reference,
    get_project_id,
    hosted_environment,
    poll_host,
)
from tests.support.clients import make_api_client

pytestmark = pytest.mark.core

__all__ = ["hosted_environment"]


def push_release(simulators: Simulators, environment: Environment, version: str, **params: Any) -> str:
    """Build a release at the host and return its reference."""
    return str(
        simulators.run_action("vercel", "push", project=get_project_id(environment), version=version, **params)[
            "deployment"
        ]
    )


def register(person: Person, reference: str, version: str) -> Any:
    """Register a release as a pipeline does."""
    body = {"service": "portal", "environment": "production", "reference": reference, "version": version}
    return make_api_client(person).post("/api/v1/deployments", body, content_type="application/json")


def list_live_events(environment: Environment) -> list[str]:
    """Return the texts of the audit events for releases observed live, oldest first."""
    return list(Event.objects.filter(kind="deployment.seen_live").order_by("id").values_list("text", flat=True))


def test_unregistered_release_is_discovered_with_commit(hosted_environment: Environment) -> None:
    assert hosted_environment.live is not None
    assert hosted_environment.live.discovered
    assert hosted_environment.live.commit or hosted_environment.live.summary
    assert get_live_status(hosted_environment).is_current
    assert get_live_status(hosted_environment).source == "Vercel"


def test_staged_release_is_not_live(hosted_environment: Environment, simulators: Simulators, ivo: Person) -> None:
    assert hosted_environment.live is not None
    call_vercel(
        simulators, "PATCH", f"/v9/projects/{get_project_id(hosted_environment)}", autoAssignCustomDomains=False
    )
    reference = push_release(simulators, hosted_environment, "v9.1.0")

    response = register(ivo, reference, "v9.1.0").json()

    assert (response["version"], response["live"]) == ("v9.1.0", False)
    assert poll_host(hosted_environment).live == hosted_environment.live
    assert len(list_live_events(hosted_environment)) <= 1, "only the first poll may log a live release"


def test_release_promoted_at_host_is_live_and_logged(
    hosted_environment: Environment, simulators: Simulators, ivo: Person
) -> None:
    before = hosted_environment.live
    assert before is not None
    reference = push_release(simulators, hosted_environment, "v9.1.0", message="v9.1.0: hotfix")

    live = poll_host(hosted_environment).live

    assert live is not None
    assert (live.reference, live.version, live.discovered) == (reference, "v9.1.0", True)
    line = (
        f"v9.1.0 is live in portal production according to Vercel (previously {before.version}). The change was "
        "not made by a rollback in the portal."
    )
    assert list_live_events(hosted_environment)[-1] == line
    # Registering a discovered release renames it. Only a second registration is a duplicate.
    assert register(ivo, reference, "v9.1.0-named").json()["live"] is True
    assert Deployment.objects.get(reference=reference).version == "v9.1.0-named"
    assert register(ivo, reference, "v9.1.0-named").status_code == 409


def test_release_rolled_back_at_host_is_not_a_target_until_promoted(
    hosted_environment: Environment, simulators: Simulators
) -> None:
    bad = hosted_environment.live
    assert bad is not None
    bad.good = True
    bad.save()
    # Roll back in Vercel. The simulator's "arrive" action completes the pending traffic switch.
    call_vercel(
        simulators,
        "POST",
        f"/v9/projects/{get_project_id(hosted_environment)}/rollback/{find_former_live_reference(hosted_environment)}",
    )
    simulators.run_action("vercel", "arrive")
    assert poll_host(hosted_environment).live != bad
    bad.refresh_from_db()
    assert bad.rolled_back_by.startswith("someone in Vercel on ")
    assert not any(target.known_good for target in list_targets(poll_host(hosted_environment), query_host=False))

    # Promoting the release again clears its rolled-back mark.
    call_vercel(simulators, "POST", f"/v10/projects/{get_project_id(hosted_environment)}/promote/{bad.reference}")
    simulators.run_action("vercel", "arrive")
    assert poll_host(hosted_environment).live == bad
    bad.refresh_from_db()
    assert bad.rolled_back_by == ""

    # Rolling back to a release that was itself rolled back still marks the newer one as rolled back.
    earlier = hosted_environment.deployments.exclude(pk=bad.pk).get()
    hosted_environment.deployments.filter(pk=earlier.pk).update(rolled_back_by="RB-1 because of INC-1 on 1 Dec")
    call_vercel(simulators, "POST", f"/v9/projects/{get_project_id(hosted_environment)}/rollback/{earlier.reference}")
    simulators.run_action("vercel", "arrive")
    assert poll_host(hosted_environment).live == earlier
    bad.refresh_from_db()
    assert bad.rolled_back_by.startswith("someone in Vercel on ")


def test_rolling_release_is_live_with_its_percentage(hosted_environment: Environment, simulators: Simulators) -> None:
    old = hosted_environment.live
    assert old is not None
    canary = next(
        reference
        for reference in hosted.fetch_host_report(hosted_environment, refresh=True).deployments
        if reference != old.reference
    )
    simulators.update_settings("vercel", rolling_release={"deployment": canary, "percent": 25})

    rolling = poll_host(hosted_environment)
    assert (rolling.live.reference, get_live_status(rolling).percent) == (canary, 25)

    simulators.update_settings("vercel", rolling_release=False)
    assert poll_host(hosted_environment).live == old


def test_pinned_is_reported_only_if_host_blocks_new_releases(
    hosted_environment: Environment, simulators: Simulators, ivo: Person
) -> None:
    old = DeploymentFactory(
        environment=hosted_environment,
        reference=find_former_live_reference(hosted_environment),
        version="old",
        hours_ago=99,
        good=True,
    )
    # The portal recorded a rollback, but auto-promotion is still on: held, not pinned.
    simulators.run_action("vercel", "move", project=get_project_id(hosted_environment), deployment=old.reference)
    record_went_live(hosted_environment, old, by=SYSTEM, pinned=True)
    poll_host(hosted_environment)
    environment_json = make_api_client(ivo).get("/api/v1/services").json()["items"][0]["environments"][0]
    assert (environment_json["pinned"], environment_json["held"]["version"]) == (None, "old")

    # A Vercel rollback turns auto-promotion off: pinned.
    call_vercel(
        simulators,
        "POST",
        f"/v9/projects/{get_project_id(hosted_environment)}/rollback/{hosted_environment.live.reference}",
    )
    simulators.run_action("vercel", "arrive")
    poll_host(hosted_environment)
    environment_json = make_api_client(ivo).get("/api/v1/services").json()["items"][0]["environments"][0]
    assert (
        environment_json["pinned"]["version"] == environment_json["live"]["version"] == hosted_environment.live.version
    )

    # Promoting a newer release lifts the pin.
    newer = push_release(simulators, hosted_environment, "v9.1.0")
    call_vercel(simulators, "POST", f"/v10/projects/{get_project_id(hosted_environment)}/promote/{newer}")
    simulators.run_action("vercel", "arrive")
    assert not poll_host(hosted_environment).pins.filter(lifted_at=None).exists()


def test_unreachable_host_keeps_live_release_and_is_reported(hosted_environment: Environment) -> None:
    # Point the connection at a closed port.
    redirect_connection(hosted_environment.connections.get().connection, base_url="http://127.0.0.1:1")

    later = poll_host(hosted_environment)

    assert later.live == hosted_environment.live
    assert "Could not query Vercel: Could not connect to Vercel" in get_live_status(later).warnings[0]
    assert not get_live_status(later, timezone.now() + timedelta(minutes=2)).is_current


def test_public_url_determines_live_release_without_host(production: Environment) -> None:
    v1 = DeploymentFactory(environment=production, version="v1", hours_ago=3)
    v2 = DeploymentFactory(environment=production, version="v2", commit="abcdef1234")
    assert get_live_status(Environment.objects.get(pk=production.pk)).is_current is False

    assert observe_public_version(production, "v1").live == v1
    assert observe_public_version(production, "abcdef1").live == v2
    assert observe_public_version(production, "v3").live.version == "v3"
    assert get_live_status(Environment.objects.get(pk=production.pk)).source == "the public URL"


def test_mismatch_is_reported_when_public_url_serves_other_release(hosted_environment: Environment) -> None:
    Environment.objects.filter(pk=hosted_environment.pk).update(live_since=timezone.now() - timedelta(hours=1))
    later = observe_public_version(hosted_environment, "v0.0.1")

    assert later.live == hosted_environment.live
    assert get_live_status(later).warnings == (
        f"The public URL is serving v0.0.1 instead of {hosted_environment.live}.",
    )


def test_reregistered_release_goes_live_again_without_host(production: Environment, ivo: Person) -> None:
    # Each pair is (reference, version). Release "a" may be registered again unless it is already live.
    for reference, version in (("a", "v1"), ("b", "v2"), ("a", "v1")):
        response = register(ivo, reference, version)
        assert (response.status_code, response.json()["live"]) == (201, True)
    assert register(ivo, "a", "v1").status_code == 409


def test_pipeline_clock_skew_does_not_hide_later_release(production: Environment) -> None:
    skew = timedelta(minutes=9)
    for version, ahead in (("v1", skew), ("v2", timedelta()), ("v3", -skew)):
        release = DeploymentFactory(environment=production, version=version, deployed_at=timezone.now() + ahead)
        assert Environment.objects.get(pk=production.pk).live == release


def observe_public_version(environment: Environment, version: str) -> Any:
    """Report a version twice from the external probe and return the reloaded environment."""
    for seconds in (0, 10):
        reloaded = Environment.objects.get(pk=environment.pk)
        apply_url_report(reloaded, version, timezone.now() + timedelta(seconds=seconds))
    return Environment.objects.select_related("service", "live").get(pk=environment.pk)


def test_release_is_matched_by_any_host_alias(hosted_environment: Environment) -> None:
    # The release is registered under alias "3", while the host reports the same deployment as "1".
    registered = DeploymentFactory(environment=hosted_environment, reference="3", version="v9.3.0")
    host_deployment = HostedDeployment("1", timezone.now(), ready=True, served_production=None, aliases=("3", "5"))
    host_state = hosted.HostReport(
        "Host", timezone.now(), dict.fromkeys(host_deployment.references, host_deployment), LiveRelease("1", "its pods")
    )
    assert apply_host_report(hosted_environment, host_state).live == registered
    assert host_state.deployments[registered.reference] is host_deployment


def test_polling_continues_after_a_full_batch(hosted_environment: Environment, monkeypatch: pytest.MonkeyPatch) -> None:
    hosting = hosted_environment.connections.get().connection
    EnvironmentFactory(service=ServiceFactory(organisation=hosting.organisation), connections={"hosting": hosting})
    host_polling.poll_due()  # the first poll also fetches details of new deployments
    Environment.objects.update(next_poll_at=None)
    monkeypatch.setattr(poll_schedule, "BATCH_SIZE", 1)
    assert host_polling.poll_due() == 2


def test_unchanged_polls_use_constant_query_count(hosted_environment: Environment) -> None:
    connection_used = hosted_environment.connections.get().connection
    for _ in range(3):
        EnvironmentFactory(
            service=ServiceFactory(organisation=hosted_environment.organisation),
            connections={"hosting": connection_used},
        )
    host_polling.poll_due()
    first_seen_at = max(environment.live_seen_at for environment in Environment.objects.all())
    counts = []
    for environments in (Environment.objects.filter(pk=hosted_environment.pk), Environment.objects.all()):
        environments.update(next_poll_at=None)
        with CaptureQueriesContext(connection) as queries:
            claimed = host_polling.poll_due()
        counts.append((claimed, len(queries)))
    # Each entry is (environments polled, queries): four environments cost as many queries as one.
    assert counts == [(1, counts[0][1]), (4, counts[0][1])]
    assert not Environment.objects.filter(live_seen_at__lte=first_seen_at).exists(), (
        "every poll must refresh live_seen_at"
    )
