"""Accuracy audit of every hosting provider: after each outside change, the API agrees with the simulator's report."""

from __future__ import annotations

import random
from collections.abc import Iterator, Mapping
from typing import Any

import pytest
from django.test import Client

from apps.deployments.models import Environment
from apps.releases.tracking import host_polling
from rollback_portal.simulators import Simulators
from tests.accounts.factories import PersonFactory, TokenFactory
from tests.adapters.hosts.catalogue import HOSTS, Host
from tests.adapters.hosts.driver import HostDriver
from tests.adapters.hosts.environments import create_hosted_environment


def make_random_changes(driver: HostDriver, rng: random.Random) -> Iterator[str]:
    """Make each kind of change that the simulator supports twice, in random order. Yields after each."""
    simulator = driver.host.simulator
    kinds = ["push", "switch", "failed push"]
    kinds += ["split"] * simulator.supports_splits + ["hold"] * simulator.supports_holds
    for number, kind in enumerate(rng.sample(kinds * 2, 2 * len(kinds))):
        report = driver.report()
        version = rng.choice([version for version in report["references"] if version not in report["serving"]][:2])
        if kind == "hold":
            driver.control("hold", held=not report["held"])
        elif kind == "switch":
            driver.control("switch", version=version)
        elif kind == "split":
            driver.control("split", version=version, percent=50)
        elif report["held"] and not simulator.builds_while_held:
            continue  # the push would create no release at the host
        else:
            if kind == "failed push" and not report["held"]:
                driver.control("fail_next_rollout")
            version = f"v2.{number}.0"
            driver.control("push", version=version)
        yield f"{kind} {version}"


def assert_truthful(environment: Mapping[str, Any], report: Mapping[str, Any], history: list[str]) -> None:
    """Assert that the API states nothing false, and that it knows the live release whenever there is exactly one."""
    live = environment["live"]
    shares = {report["references"][version]: percent for version, percent in report["serving"].items() if percent}
    is_steady = len(shares) == 1 and not report["is_rolling_out"]
    if is_steady or not live["warnings"]:
        assert (live["is_current"], live["warnings"]) == (True, []), history
        assert {live["reference"]: live["percent"] or 100} == shares, history
    elif live["percent"] and not report["is_rolling_out"]:
        assert live["percent"] == shares.get(live["reference"]), history
    if is_steady:
        newest_reference = next(iter(report["references"].values()))
        assert bool(environment["pinned"]) == (report["held"] and newest_reference not in shares), history


@pytest.mark.django_db
@pytest.mark.parametrize("host", HOSTS, ids=str)
def test_api_matches_host_after_random_changes(host: Host, provider_simulators: Simulators) -> None:
    person = PersonFactory(roles=["incident-commander"])
    driver = HostDriver(host, provider_simulators)
    driver.slow_down_rollouts()
    create_hosted_environment(person.organisation, driver)
    api_client = Client(headers=TokenFactory(person=person, scopes=("read",)).header)
    history: list[str] = []

    def poll_and_compare() -> None:
        Environment.objects.update(next_poll_at=None)
        assert host_polling.poll_due() == 1
        [service] = api_client.get("/api/v1/services").json()["items"]
        assert_truthful(service["environments"][0], driver.report(), history)

    for change in make_random_changes(driver, random.Random(host.slug)):
        history.append(change)
        if driver.report()["is_rolling_out"]:
            poll_and_compare()
        driver.finish_rollout()
        poll_and_compare()
