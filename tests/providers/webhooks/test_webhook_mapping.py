"""The generic webhook's paths and field mapping, with the payload shapes of real monitors. No database."""

from __future__ import annotations

from typing import Any

import pytest
from hypothesis import given, settings, strategies

from rollback_portal.adapters.webhook.mapping import MAX_MESSAGES, map_alerts, parse_label_lines
from rollback_portal.adapters.webhook.paths import Path, PathSyntaxError, iter_leaves, parse_path, parse_paths
from tests.providers.support.webhook_mapping import UPTIME_KUMA_MAPPING, build_kuma_body

JSON_VALUES = strategies.recursive(
    strategies.none() | strategies.booleans() | strategies.integers() | strategies.text(max_size=6),
    lambda children: (
        strategies.lists(children, max_size=3)
        | strategies.dictionaries(strategies.sampled_from(["id", "name"]) | strategies.text(max_size=4), children)
    ),
    max_leaves=8,
)
seeded = settings(max_examples=100, deadline=None, derandomize=True)


def build_new_relic_body(state: str) -> dict[str, Any]:
    return {
        "id": "9b1f",
        "issueUrl": "https://newrelic.example/issues/9b1f",
        "title": "Error rate above 5%",
        "priority": "CRITICAL",
        "impactedEntities": ["portal", "api"],
        "state": state,
        "createdAt": 1787025720000,
        "alertPolicyNames": ["Production"],
    }


# Mapping, firing body, resolved body, and the expected key, title and labels. The README lists the same mappings.
MONITORS: dict[str, tuple[dict[str, str], Any, Any, tuple[str, str, dict[str, str]]]] = {
    "Uptime Kuma": (
        UPTIME_KUMA_MAPPING,
        build_kuma_body(0),
        build_kuma_body(1),
        ("7", "Portal: timeout", {"env": "production", "monitor": "Portal"}),
    ),
    "Healthchecks": (
        {"labels": "check = title"},
        {"id": "5bf6", "title": "Nightly backup", "status": "down"},
        {"id": "5bf6", "title": "Nightly backup", "status": "up"},
        ("5bf6", "Nightly backup", {"check": "Nightly backup"}),
    ),
    "UptimeRobot": (
        {"labels": "monitor = title"},
        {"id": "778", "title": "Portal", "status": "Down"},
        {"id": "778", "title": "Portal", "status": "Up"},
        ("778", "Portal", {"monitor": "Portal"}),
    ),
    "New Relic": (
        {
            "state_path": "state",
            "severity_path": "priority",
            "url_path": "issueUrl",
            "labels": "policy = alertPolicyNames\nentities = impactedEntities",
        },
        build_new_relic_body("ACTIVATED"),
        build_new_relic_body("CLOSED"),
        ("9b1f", "Error rate above 5%", {"severity": "CRITICAL", "policy": "Production", "entities": "portal, api"}),
    ),
}


@pytest.mark.parametrize("monitor", MONITORS)
def test_monitor_fires_and_resolves_under_one_key(monitor: str) -> None:
    mapping, firing_body, resolved_body, expected = MONITORS[monitor]
    for body, fires in ((firing_body, True), (resolved_body, False)):
        result = map_alerts(body, mapping)
        (alert,) = result.alerts
        assert (alert.key, alert.title, alert.labels, alert.fires) == (*expected, fires)
        assert (result.errors, result.warnings) == ([], [])


@pytest.mark.parametrize(
    ("body", "mapping", "error"),
    [
        ({"title": "Down"}, {}, "No ID: “id” is missing."),
        ({"id": " "}, {}, "No ID: “id” is empty."),
        ({"id": [1, 2]}, {}, "Ambiguous ID: “id” is a list of 2 items, not a single value."),
        ({"id": 1, "state": {}}, {"state_path": "state"}, "Ambiguous state: “state” is an object, not a single value."),
        ({"id": 1}, {"state_path": "state"}, "No state: “state” is missing."),
        ({"id": 1}, {"alerts_path": "alerts"}, "No list of alerts: “alerts” is missing."),
        ("down", {}, "No alerts: the body is a single value, not an object or a list."),
        (  # what Uptime Kuma's Test button sends
            {"heartbeat": None, "monitor": None, "msg": "Testing"},
            UPTIME_KUMA_MAPPING,
            "No ID: “monitor.id” is missing, because “monitor” is null.",
        ),
    ],
)
def test_unusable_alert_is_rejected_with_its_cause(body: Any, mapping: dict[str, str], error: str) -> None:
    result = map_alerts(body, mapping)
    assert (list(result.alerts), result.errors) == ([], [error])


def test_unreadable_optional_fields_warn_but_keep_the_alert() -> None:
    mapping = {"severity_path": "level", "url_path": "link", "labels": "team = owner.team"}
    result = map_alerts({"id": "disk", "link": "javascript:alert(1)"}, mapping)
    (alert,) = result.alerts
    assert (alert.title, alert.fires, alert.labels, alert.url) == ("disk", True, {}, "")
    # State, title, severity, label and URL.
    assert (result.errors, len(result.warnings)) == ([], 5)


def test_list_keeps_usable_alerts_and_reports_the_others() -> None:
    body = {
        "ok": False,
        "checks": [{"host": "a", "name": "cpu"}, {"host": "b"}, {"host": "a", "name": "disk"}, "nonsense"],
    }
    mapping = {"alerts_path": "checks", "id_path": "host, name", "state_path": "$.ok", "resolved_values": "TRUE"}
    result = map_alerts(body, mapping)
    assert [(alert.key, alert.fires) for alert in result.alerts] == [('["a", "cpu"]', True), ('["a", "disk"]', True)]
    assert [error.partition(":")[0] for error in result.errors] == ["Alert 2 of 4", "Alert 4 of 4"]


@pytest.mark.parametrize("states", [("down", "up"), ("up", "down")])
def test_duplicate_id_is_reported_and_stays_firing(states: tuple[str, str]) -> None:
    result = map_alerts([{"id": 1, "status": state} for state in states], {})
    assert ([alert.fires for alert in result.alerts], len(result.errors)) == ([True], 1)


def test_ids_that_differ_only_beyond_the_stored_length_stay_distinct() -> None:
    result = map_alerts([{"id": "x" * 300 + suffix} for suffix in "ab"], {})
    assert (len({alert.key for alert in result.alerts}), result.errors) == (2, [])


def test_severity_survives_the_label_limit_and_messages_are_bounded() -> None:
    labels = {f"a{number}": "x" for number in range(60)}
    result = map_alerts([{"id": 1, "severity": "critical", "labels": labels}, *[{}] * 500], {})
    assert result.alerts[0].labels["severity"] == "critical"
    assert len(result.errors) == MAX_MESSAGES + 1


@pytest.mark.parametrize(
    ("text", "path"),
    [
        ("links[0].href", Path(("links", 0, "href"))),
        (' labels["app.io/a=b,c"] ', Path(("labels", "app.io/a=b,c"))),
        ("current time", Path(("current time",))),
        ("$.status", Path(("status",), from_root=True)),
        ("$", Path((), from_root=True)),
        ("$id", Path(("$id",))),
        ("[1]", Path((1,))),
    ],
)
def test_path_is_parsed_alone_and_as_a_label(text: str, path: Path) -> None:
    assert parse_path(text) == path
    assert parse_label_lines(f"{text}\n\nname = {text}") == [("", path), ("name", path)]


@pytest.mark.parametrize("text", ["", "a..b", "a.", ".a", "a[", "a[*]", "a[-1]", 'a["\\x"]', "a[0]b", "a,", "a, b"])
def test_invalid_path_is_rejected(text: str) -> None:
    with pytest.raises(PathSyntaxError):
        parse_path(text)


@seeded
@given(strategies.text('ab$.[]"\\0, =\té', max_size=12))
def test_any_text_is_rejected_or_survives_formatting(text: str) -> None:
    try:
        paths = parse_paths(text)
    except PathSyntaxError:
        return
    assert parse_paths(", ".join(map(str, paths))) == paths


@seeded
@given(JSON_VALUES)
def test_listed_paths_lead_to_their_values(document: Any) -> None:
    for path, value in iter_leaves(document):
        if value is not None:
            assert parse_path(str(path)).resolve(document, document) == value


@seeded
@given(strategies.lists(JSON_VALUES, max_size=4))
def test_every_alert_is_either_accepted_or_reported(body: list[Any]) -> None:
    result = map_alerts(body, {"title_path": "name", "labels": "name\n$\nfirst = [0]"})
    assert len(result.alerts) + len(result.errors) == len(body)
