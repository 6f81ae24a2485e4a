"""A restore serves the variations that the version served, wherever they are in the flag's list now."""

from dataclasses import dataclass
from typing import Any

import pytest

from apps.providers.registry import get_provider
from rollback_portal.adapters.launchdarkly.client import fetch_flag
from rollback_portal.sdk.contract import ActionCall, AttemptContext, ConnectionConfig, ObservedState, OutcomeKind
from rollback_portal.sdk.outcomes import dig
from rollback_portal.simulators import Simulators
from tests.adapters.conftest import Connect

KEY, OTHER_KEY = "new-share-links", "share-signing-v2"
GOOD_VERSION = 8
RESTORE = ActionCall("restore_targeting", {"flag": KEY, "version": GOOD_VERSION})
RESTORE_PREVIOUS = ActionCall("restore_targeting", {"flag": KEY})
LAUNCHDARKLY = get_provider("launchdarkly")


@dataclass
class Flag:
    simulators: Simulators
    access: ConnectionConfig

    def set_variations(self, key: str = KEY, **values: str) -> None:
        """The seeded variations, which other environments serve, stay at positions 0 and 1."""
        variations = {f"{key}-yes": "yes", f"{key}-no": "no", **values}
        self.simulators.run_action(
            "launchdarkly", "set_variations", organisation="motion-mavericks", flag=key, variations=variations
        )

    def release(self, **good_settings: object) -> None:
        """Serve `good_settings` as GOOD_VERSION, and then only "beta"."""
        self.set_variations(legacy="legacy", stable="stable", unreleased="unreleased", beta="beta")
        bad_settings: dict[str, object] = {"fallthrough": {"variation": 5}, "offVariation": 5}
        bad_settings |= {name: [] for name in ("rules", "targets", "contextTargets", "prerequisites")}
        for settings in (good_settings, bad_settings):
            self.simulators.run_action("launchdarkly", "switch", project="portal", flag=KEY, settings=settings)

    def read_settings(self) -> dict[str, Any]:
        return dict(dig(fetch_flag(self.access, KEY), "environments", "production"))


@pytest.fixture
def flag(simulators: Simulators, connect: Connect) -> Flag:
    return Flag(simulators, connect("launchdarkly"))


def build_targeting(stable: int, beta: int, *unused: int) -> dict[str, object]:
    shares = [{"variation": stable, "weight": 90_000}, {"variation": beta, "weight": 10_000}]
    shares += [{"variation": position, "weight": 0} for position in unused]
    clauses = [{"attribute": "plan", "op": "in", "values": [{"variation": 3}]}]
    return {
        "fallthrough": {"rollout": {"variations": shares}},
        "offVariation": stable,
        "rules": [{"variation": stable, "clauses": clauses}, {"rollout": {"variations": shares}, "clauses": []}],
        "targets": [{"variation": beta, "values": ["ian"]}],
        "contextTargets": [{"variation": position, "values": []} for position in (beta, *unused)],
        "prerequisites": [{"key": OTHER_KEY, "variation": 1}],
    }


def test_restore_follows_variations_that_a_deletion_renumbered(flag: Flag, attempt_context: AttemptContext) -> None:
    flag.release(**build_targeting(3, 5, 2))
    flag.set_variations(stable="stable", unreleased="unreleased", beta="beta")

    plan = LAUNCHDARKLY.resolve_parameters(flag.access, RESTORE_PREVIOUS)
    assert (plan.parameters, plan.risks, [level for level, _ in plan.notes]) == ({"version": GOOD_VERSION}, [], ["ok"])
    assert LAUNCHDARKLY.apply(flag.access, RESTORE, attempt_context).kind is OutcomeKind.SUCCEEDED
    assert flag.read_settings().items() >= build_targeting(2, 4).items()
    assert LAUNCHDARKLY.observe(flag.access, RESTORE).state is ObservedState.DESIRED


def test_same_position_of_another_variation_is_not_a_match(flag: Flag) -> None:
    flag.release(fallthrough={"variation": 3}, offVariation=3)
    flag.set_variations(stable="stable", beta="beta")

    assert flag.read_settings()["fallthrough"] == {"variation": 3}
    assert LAUNCHDARKLY.observe(flag.access, RESTORE).state is ObservedState.OTHER


def test_deleted_variation_is_refused_until_it_is_added_again(flag: Flag, attempt_context: AttemptContext) -> None:
    flag.release(fallthrough={"variation": 3})
    flag.set_variations(legacy="legacy", unreleased="unreleased", beta="beta")

    for call in (RESTORE, RESTORE_PREVIOUS):
        (refusal,) = LAUNCHDARKLY.resolve_parameters(flag.access, call).refusals
        assert "“stable”" in refusal
    assert LAUNCHDARKLY.apply(flag.access, RESTORE, attempt_context).kind is OutcomeKind.REJECTED
    assert flag.simulators.journal("launchdarkly") == []

    flag.set_variations(beta="beta", another_id="stable")
    assert LAUNCHDARKLY.apply(flag.access, RESTORE, attempt_context).kind is OutcomeKind.SUCCEEDED
    assert flag.read_settings()["fallthrough"] == {"variation": 3}


def test_edited_value_is_reported_only_if_the_version_served_it(flag: Flag, attempt_context: AttemptContext) -> None:
    flag.release(fallthrough={"variation": 3})
    flag.set_variations(legacy="edited too", stable="edited", beta="beta")

    plan = LAUNCHDARKLY.resolve_parameters(flag.access, RESTORE)
    (warning,) = [text for level, text in plan.notes if level == "warning"]
    assert "“stable”" in warning
    assert warning in LAUNCHDARKLY.apply(flag.access, RESTORE, attempt_context).message


def test_multivariate_prerequisite_is_a_risk(flag: Flag) -> None:
    flag.set_variations(OTHER_KEY, third="third")
    flag.release(prerequisites=[{"key": OTHER_KEY, "variation": 2}])

    (risk,) = LAUNCHDARKLY.resolve_parameters(flag.access, RESTORE).risks
    assert OTHER_KEY in risk
