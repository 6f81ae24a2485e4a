"""The live release and pin follow the hosting provider within one poll, or are reported as stale."""

from __future__ import annotations

import threading
from dataclasses import replace
from datetime import timedelta
from functools import partial
from typing import Any

import pytest
from django.utils import timezone

from apps.accounts.models import Person
from apps.deployments.models import Environment
from apps.releases.tracking import host, host_polling, live_sync
from apps.releases.tracking.live_status import get_live_status
from rollback_portal.sdk.capabilities.hosting import LiveRelease
from rollback_portal.simulators import Simulators
from tests.deployments.factories import EnvironmentFactory, ServiceFactory
from tests.providers.factories import ConnectionFactory
from tests.releases.support.live_release import (
    call_vercel,
    find_former_live_reference,
    get_project_id,
    hosted_environment,
    poll_host,
)
from tests.support.clients import make_api_client

__all__ = ["hosted_environment"]


def roll_back_in_vercel(simulators: Simulators, environment: Environment, reference: str) -> None:
    call_vercel(simulators, "POST", f"/v9/projects/{get_project_id(environment)}/rollback/{reference}")


def get_environment_json(person: Person) -> dict[str, Any]:
    return dict(make_api_client(person).get("/api/v1/services/portal").json()["environments"][0])


@pytest.mark.parametrize("last_domain", ["pending", "failed"])
def test_incomplete_rollback_in_vercel_pins_its_target(
    hosted_environment: Environment, simulators: Simulators, ivo: Person, last_domain: str
) -> None:
    target, domains = find_former_live_reference(hosted_environment), list(hosted_environment.host_report["addresses"])
    job_settings = {"job_ends": False} if last_domain == "pending" else {"failing_aliases": domains[-1:]}
    simulators.update_settings("vercel", **job_settings)
    roll_back_in_vercel(simulators, hosted_environment, target)
    simulators.advance(60)

    poll_host(hosted_environment)
    poll_host(hosted_environment)

    assert (
        get_environment_json(ivo)["pinned"]["version"] == hosted_environment.deployments.get(reference=target).version
    )
    assert hosted_environment.pins.count() == 1


def test_rollback_observed_while_in_progress_keeps_its_pin(
    hosted_environment: Environment, simulators: Simulators
) -> None:
    bad, target = hosted_environment.live, find_former_live_reference(hosted_environment)
    simulators.update_settings("vercel", propagation_seconds=500)
    roll_back_in_vercel(simulators, hosted_environment, target)
    assert poll_host(hosted_environment).live == bad
    simulators.run_action("vercel", "arrive")

    live = poll_host(hosted_environment).live

    assert live.reference == target
    assert list(hosted_environment.pins.values_list("deployment", "is_enforced_by_provider", "lifted_at")) == [
        (live.pk, True, None)
    ]
    bad.refresh_from_db()
    assert bad.rolled_back_by


def test_rollback_to_unregistered_release_is_not_subject_to_page_timeout(
    hosted_environment: Environment, simulators: Simulators, ivo: Person, monkeypatch: pytest.MonkeyPatch
) -> None:
    target = find_former_live_reference(hosted_environment)
    roll_back_in_vercel(simulators, hosted_environment, target)
    simulators.run_action("vercel", "arrive")
    # No deployment list arrives within the time that a page waits.
    monkeypatch.setitem(host.fetch_host_report.__kwdefaults__, "within_seconds", 0)

    poll_host(hosted_environment)

    environment = get_environment_json(ivo)
    assert (environment["live"]["reference"], environment["pinned"] is not None) == (target, True)


def test_unresponsive_provider_does_not_delay_other_environments(
    hosted_environment: Environment, simulators: Simulators, monkeypatch: pytest.MonkeyPatch
) -> None:
    organisation = hosted_environment.organisation
    hanging = EnvironmentFactory(
        service=ServiceFactory(organisation=organisation),
        connections={"hosting": ConnectionFactory(organisation=organisation, simulators=simulators)},
    )
    polled_twice, polled_ids = threading.Event(), []

    def fetch(environment: Environment) -> host.HostReport | None:
        if environment == hanging:
            assert polled_twice.wait(20), "the other environment was not polled again"
            return None
        polled_ids.append(environment.pk)
        return host.fetch_live_report(environment)

    def refresh(refresh_timestamps: Any, reports: dict[Any, host.HostReport]) -> None:
        refresh_timestamps(reports)
        if reports and len(polled_ids) == 1:
            Environment.objects.filter(pk=hosted_environment.pk).update(next_poll_at=None)
        elif reports:
            polled_twice.set()

    monkeypatch.setattr(host_polling, "BATCH_WINDOW_SECONDS", 0.05)
    monkeypatch.setattr(host_polling, "fetch_live_report", fetch)
    monkeypatch.setattr(host_polling, "refresh_host_timestamps", partial(refresh, host_polling.refresh_host_timestamps))

    host_polling.poll_due()

    assert polled_ids == [hosted_environment.pk] * 2


def test_report_without_a_live_release_does_not_confirm_the_stored_one(
    hosted_environment: Environment, monkeypatch: pytest.MonkeyPatch
) -> None:
    split = LiveRelease("", "the production domains", {"a.example": "dpl_a", "b.example": "dpl_b"})
    monkeypatch.setattr(
        host_polling, "fetch_live_report", lambda _: host.HostReport("Vercel", timezone.now(), live=split)
    )

    seen_at = [poll_host(hosted_environment).live_seen_at for _ in range(2)]

    assert seen_at == [hosted_environment.live_seen_at] * 2


@pytest.mark.parametrize("is_batched", [True, False])
def test_slow_poll_does_not_hide_a_change_that_a_later_request_saw(hosted_environment: Environment, is_batched) -> None:
    reference = find_former_live_reference(hosted_environment)
    earlier = host.fetch_host_report(hosted_environment, within_seconds=60, refresh=True)
    later = host.fetch_host_report(hosted_environment, within_seconds=60, refresh=True)
    slow = replace(earlier, fetched_at=timezone.now())
    if is_batched:
        live_sync.refresh_host_timestamps({hosted_environment.pk: slow})
    else:
        live_sync.apply_host_report(hosted_environment, slow)

    changed = replace(later, live=LiveRelease(reference, "the production domains"))

    assert live_sync.apply_host_report(hosted_environment, changed).live.reference == reference


def test_observation_is_stale_after_30_seconds(hosted_environment: Environment) -> None:
    statuses = [
        get_live_status(hosted_environment, hosted_environment.live_seen_at + timedelta(seconds=seconds))
        for seconds in (29, 31)
    ]
    assert [status.is_current for status in statuses] == [True, False]
