"""Scenarios about scripts, stylesheets and user flows. They have no metrics, and their proxy caches nothing."""

from __future__ import annotations

from tests.benchmarks.faulty_releases.scenarios import Release, Scenario
from tests.benchmarks.faulty_releases.spa.server import Trait
from tests.benchmarks.faulty_releases.visitors import Traffic

ASSET_FAULTS = (Trait.MISSING_BUNDLE, Trait.HTML_FOR_SCRIPT, Trait.MISSING_STYLESHEET)
FLOW_FAULTS = (Trait.SCRIPT_THROWS, Trait.BROKEN_API, Trait.BROKEN_SIGN_IN)
HEALTHY_TRAITS = (Trait.NEW_BUNDLES, Trait.NEW_TITLE, Trait.REJECTS_HEAD, Trait.VENDOR_CHUNK)
LIGHT_TRAFFIC = Traffic(visits_per_minute=3)


def build_scenario(trait: Trait, *, has_smoke_test: bool = False, via_runner: bool = False) -> Scenario:
    return Scenario(
        f"spa-{trait}{'-smoke' if has_smoke_test else ''}{'-runner' if via_runner else ''}",
        Release(spa_trait=trait, traffic=LIGHT_TRAFFIC),
        baseline=Release(spa_trait=Trait.NEW_BUNDLES, traffic=Traffic(visits_per_minute=0)),
        has_smoke_test=has_smoke_test,
        via_runner=via_runner,
        may_be_missed=trait in FLOW_FAULTS and not has_smoke_test,  # the portal runs no scripts and submits no forms
    )


FAULTY_SCENARIOS = [
    *(build_scenario(trait) for trait in ASSET_FAULTS + FLOW_FAULTS),
    *(build_scenario(trait, via_runner=True) for trait in ASSET_FAULTS),
    *(build_scenario(trait, has_smoke_test=True) for trait in ASSET_FAULTS + FLOW_FAULTS),
]
HEALTHY_SCENARIOS = [
    *(build_scenario(trait, has_smoke_test=True) for trait in (Trait.NEW_BUNDLES, Trait.NEW_TITLE)),
    *(build_scenario(trait) for trait in HEALTHY_TRAITS),
    *(build_scenario(trait, via_runner=True) for trait in (Trait.NEW_BUNDLES, Trait.NEW_TITLE, Trait.REJECTS_HEAD)),
    Scenario(
        "nextjs-new-bundles",
        Release(hash_salt="candidate", traffic=LIGHT_TRAFFIC),
        baseline=Release(traffic=LIGHT_TRAFFIC),
        is_nextjs=True,
    ),
]
