"""The patch of a client-side apply. `cluster/test_helm_comparison.py` compares its effect with Helm's."""

from __future__ import annotations

from typing import Any

import pytest

from rollback_portal.adapters.kubernetes.helm.merge import build_three_way_patch, build_two_way_patch


def build_env(text: str) -> dict[str, Any]:
    return {"env": [{"name": name, "value": value} for name, value in (pair.split("=") for pair in text.split())]}


def test_only_fields_of_earlier_revisions_are_removed() -> None:
    deployed, failed = {"data": {"a": "2", "b": "2"}}, {"data": {"a": "3", "c": "3"}}
    live = {"data": {"a": "3", "b": "2", "c": "3", "other": "x", "unset": "x"}}
    patch = build_three_way_patch([failed, deployed], {"data": {"a": "1", "unset": None}}, live, is_built_in=True)
    assert patch == {"data": {"a": "1", "b": None, "c": None, "unset": None}}


@pytest.mark.parametrize(
    ("earlier", "target", "live", "expected"),
    [
        ("A=2 B=2", "A=1", "X=0 A=2 B=2 Y=0", "X=0 A=1 Y=0"),
        ("A=2", "A=1 B=$(A) A=0", "A=2", "A=1 B=$(A) A=0"),
        ("B=2", "A=1", "X=0 B=2", "X=0 A=1"),
        ("B=2", "A=1 B=1", "X=0 B=2", "A=1 X=0 B=1"),
        ("A=1 A=2", "A=1", "A=1 A=2", "A=1"),
        ("A=1 B=1", "B=1 A=1", "A=1 B=1", "B=1 A=1"),
    ],
)
def test_list_has_the_targets_items_and_those_of_other_tools(
    earlier: str, target: str, live: str, expected: str
) -> None:
    patch = build_three_way_patch([build_env(earlier)], build_env(target), build_env(live), is_built_in=True)
    assert patch == build_env(expected)


def test_list_of_a_custom_resource_is_replaced() -> None:
    assert build_three_way_patch([], build_env("A=1"), build_env("X=0"), is_built_in=False) == build_env("A=1")


def test_defaults_of_another_strategy_are_removed() -> None:
    live = {"strategy": {"type": "RollingUpdate", "rollingUpdate": {"maxSurge": "25%"}}}
    patch = build_three_way_patch([{}], {"strategy": {"type": "Recreate"}}, live, is_built_in=True)
    assert patch == {"strategy": {"type": "Recreate", "rollingUpdate": None}}


def test_malformed_failed_revision_is_tolerated() -> None:
    earlier = [{"env": {"A": "2"}}, {"env": ["A=2"]}]
    assert build_three_way_patch(earlier, build_env("A=1"), build_env("A=2"), is_built_in=True) == build_env("A=1")


def test_two_way_patch_has_what_differs_from_any_earlier_revision() -> None:
    target = {"spec": {"same": 1, "size": 1, "enabled": True}}
    deployed = {"spec": {"same": 1, "size": 2, "enabled": 1, "added": 1}}
    assert build_two_way_patch([target, deployed], target) == {"spec": {"size": 1, "enabled": True, "added": None}}
