"""The kinds of release that the benchmark deploys."""

from __future__ import annotations

from dataclasses import dataclass, field, replace

from tests.benchmarks.faulty_releases.application import (
    ABOUT,
    ACCOUNT_SUMMARY,
    ANY_PATH,
    CART,
    HOME,
    JOBS,
    LOCALISED_HOME,
    MAINTENANCE,
    PRODUCTS,
    SEARCH,
    SIGN_IN,
    Behaviour,
)
from tests.benchmarks.faulty_releases.spa.server import Trait
from tests.benchmarks.faulty_releases.visitors import Traffic


@dataclass(frozen=True)
class Crash:
    """The web process is killed after `uptime_seconds`, and restarted after `downtime_seconds` unless that is None."""

    uptime_seconds: float
    downtime_seconds: float | None
    repeats: bool = False


@dataclass(frozen=True)
class Release:
    """What happens while one version is live."""

    behaviour: Behaviour = field(default_factory=Behaviour)
    traffic: Traffic = field(default_factory=Traffic)
    crash: Crash | None = None
    purges_cache: bool = False
    worker_crashes: bool = False
    migration_seconds: int = 0
    broken_tables: tuple[str, ...] = ()  # for Next.js, instead of `behaviour`
    hash_salt: str = ""  # for Next.js
    spa_trait: Trait | None = None  # for the single-page application, instead of `behaviour`


@dataclass(frozen=True)
class Scenario:
    """One service, which deploys `baseline` and then `candidate`. With `has_worker`, it also has a Compose project."""

    name: str
    candidate: Release
    baseline: Release = field(default_factory=Release)
    has_worker: bool = False
    may_be_inconclusive: bool = False
    is_nextjs: bool = False
    has_paths: bool = True
    has_smoke_test: bool = False
    via_runner: bool = False
    may_be_missed: bool = False

    @property
    def is_spa(self) -> bool:
        return self.candidate.spa_trait is not None

    @property
    def is_synthetic(self) -> bool:
        """Whether it serves `application.py`, the only application with metrics and a cached home page."""
        return not (self.is_nextjs or self.is_spa)


LINKED = Behaviour(links=(SIGN_IN, ABOUT, JOBS, CART, "/logout"))


def build_linked_scenario(name: str, candidate: Behaviour, baseline: Behaviour = LINKED) -> Scenario:
    """Return a scenario without listed paths, so that the portal learns the home page's links."""
    return Scenario(name, Release(candidate, purges_cache=True), Release(baseline), has_paths=False)


def list_faulty_scenarios(window_seconds: float) -> list[Scenario]:
    """Return the scenarios whose candidate is meant to be faulty."""
    halfway = window_seconds / 2
    return [
        Scenario("all-500", Release(Behaviour(error_rates={ANY_PATH: 1}), purges_cache=True)),
        Scenario("all-400", Release(Behaviour(error_rates={ANY_PATH: 1}, error_status=400))),
        Scenario("listed-path-500", Release(Behaviour(error_rates={CART: 1}))),
        build_linked_scenario("linked-page-500", replace(LINKED, error_rates={CART: 1})),
        Scenario("unlisted-30-percent-errors", Release(Behaviour(error_rates={SEARCH: 0.3}))),
        Scenario("unlisted-5-percent-errors", Release(Behaviour(error_rates={SEARCH: 0.05}))),
        Scenario(
            "down-behind-cached-home",
            Release(Behaviour(error_rates={ANY_PATH: 1}, error_status=503)),
            baseline=Release(Behaviour(home_max_age_seconds=86_400)),
        ),
        Scenario("listed-path-10x-slower", Release(Behaviour(latency_factors={PRODUCTS: 10}))),
        Scenario("50x-slower-behind-redirect", Release(Behaviour(latency_factors={ACCOUNT_SUMMARY: 50}))),
        Scenario("unlisted-20x-slower", Release(Behaviour(latency_factors={SEARCH: 20}))),
        Scenario("hanging-requests", Release(Behaviour(hang_rates={ANY_PATH: 0.5}))),
        Scenario("redirect-loop", Release(Behaviour(redirects={CART: CART}))),
        Scenario("maintenance-page", Release(Behaviour(redirects={ANY_PATH: MAINTENANCE})), may_be_inconclusive=True),
        Scenario("maintenance-without-redirect", Release(Behaviour(is_in_maintenance=True)), may_be_inconclusive=True),
        Scenario("errors-from-halfway", Release(Behaviour(error_rates={ANY_PATH: 0.2}, errors_after_seconds=halfway))),
        Scenario("dies-halfway", Release(crash=Crash(halfway, downtime_seconds=None))),
        Scenario("traffic-stops", Release(Behaviour(has_navigation=False), purges_cache=True)),
        Scenario("web-crash-loop", Release(crash=Crash(20, downtime_seconds=10, repeats=True))),
        Scenario("worker-crash-loop", Release(worker_crashes=True), has_worker=True),
    ]


def list_healthy_scenarios(window_seconds: float) -> list[Scenario]:
    """Return the scenarios whose candidate is meant to be healthy."""
    permanent_traits = {
        "unchanged": Release(),
        "little-traffic": Release(traffic=Traffic(visits_per_minute=1)),
        "no-visitors": Release(traffic=Traffic(visits_per_minute=0)),
        "background-errors": Release(Behaviour(error_rates={ANY_PATH: 0.003})),
        "latency-spikes": Release(Behaviour(spike_rate=0.05)),
        "varying-content": Release(Behaviour(has_varying_content=True)),
        "redirecting-home": Release(Behaviour(redirects={HOME: LOCALISED_HOME})),
    }
    never_working = replace(LINKED, error_rates={JOBS: 1, ABOUT: 0.003})
    return [
        *(Scenario(name, release, baseline=release) for name, release in permanent_traits.items()),
        Scenario("slow-start-30s", Release(Behaviour(startup_seconds=30))),
        Scenario("slow-start-60s", Release(Behaviour(startup_seconds=60))),
        Scenario("brief-restart", Release(crash=Crash(window_seconds / 2, downtime_seconds=5))),
        Scenario("many-404s", Release(traffic=Traffic(missing_pages_per_visit=3))),
        Scenario("traffic-doubles", Release(traffic=Traffic(visits_per_minute=120))),
        Scenario("traffic-halves", Release(traffic=Traffic(visits_per_minute=30))),
        Scenario("20-percent-slower", Release(Behaviour(latency_factors={ANY_PATH: 1.2}))),
        Scenario("twice-as-fast", Release(Behaviour(latency_factors={ANY_PATH: 0.5}))),
        Scenario("cold-cache", Release(Behaviour(cold_cache_seconds=90), purges_cache=True)),
        Scenario("bot-challenge", Release(Behaviour(challenged_path=CART)), may_be_inconclusive=True),
        Scenario("redesign", Release(Behaviour(is_redesigned=True), purges_cache=True)),
        build_linked_scenario("linked-pages-unchanged", LINKED),
        build_linked_scenario("linked-page-never-worked", never_working, baseline=never_working),
        build_linked_scenario("linked-page-slow", replace(LINKED, hang_rates={JOBS: 1})),
        build_linked_scenario("linked-page-protected", replace(LINKED, error_rates={JOBS: 1}, error_status=403)),
        build_linked_scenario("linked-pages-moved", replace(LINKED, removed_paths=(JOBS,), redirects={ABOUT: HOME})),
        Scenario("slow-migration", Release(Behaviour(startup_seconds=240), migration_seconds=240), has_worker=True),
        Scenario("healthy-worker", Release(), has_worker=True),
    ]
