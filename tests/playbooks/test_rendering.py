"""A value is written once for its destination, and the linter reports a placeholder that nothing would fill."""

import json
from datetime import datetime
from urllib.parse import parse_qsl, unquote, urlsplit
from zoneinfo import ZoneInfo

import pytest
from hypothesis import given, seed, settings
from hypothesis import strategies as st

from apps.playbooks.definition import (
    RenderError,
    escape_reserved,
    get_installed_catalogue,
    render_free_text,
    render_parameters,
    substitute,
)
from apps.playbooks.file_format import parse
from apps.playbooks.linter.linter import lint
from apps.providers.registry import get_provider
from rollback_portal.sdk.contract import ActionCall, Parameter, ValueFormat

TIME = datetime(2026, 12, 5, 8, 30, tzinfo=ZoneInfo("Asia/Tokyo"))
TEXTS = st.lists(st.sampled_from([*"+&=?#%/ \"'\\\n$;aя障🔥", "%20", "{target.version}"])).map("".join)


def render_call(slug, action, templates, **inputs):
    values = {f"inputs.{name}": value for name, value in inputs.items()}
    return render_parameters(templates, values, get_provider(slug).action(action).parameters)


@seed(1)
@settings(max_examples=60)
@given(TEXTS)
def test_machines_read_the_value_that_was_entered(value):
    path = "/teams/{inputs.a}/x?team={inputs.a}"
    templates = {"path": path, "json": {"k{inputs.a}": "{inputs.a}"}, "observed": {"path": path}}
    parameters = render_call("http", "set", templates, a=value)
    for url in map(urlsplit, (parameters["path"], parameters["observed"]["path"])):
        assert list(map(unquote, url.path.split("/"))) == ["", "teams", value, "x"]
        assert parse_qsl(url.query, keep_blank_values=True) == [("team", value)]
    assert parameters["json"] == {f"k{value}": value}
    assert render_call("command", "run", {"arguments": {"a": "{inputs.a}"}}, a=value) == {"arguments": {"a": value}}


@pytest.mark.parametrize(
    ("template", "value", "url"),
    [
        ("{inputs.a}", "/a%20b?c=d&e=f", "/a%20b?c=d&e=f"),
        ("{inputs.a}/health", "https://shop.example/eu", "https://shop.example/eu/health"),
        ("https://shop.example{inputs.a}", "/a/b?c=d", "https://shop.example/a/b?c=d"),
        ("https://{inputs.a}/x", "shop.example:8443", "https://shop.example:8443/x"),
        ("/v2{inputs.a}", "/a b/c", "/v2/a%20b/c"),
        ("/{inputs.a}?x=1", "a b/c", "/a%20b/c?x=1"),
        ("https://example.com/{inputs.a}", "a/b", "https://example.com/a/b"),
        ("/{inputs.a}", "/example.com", "/%2Fexample.com"),
        ("/{inputs.a}/deploy", "a/b", "/a%2Fb/deploy"),
        ("/login?next={inputs.a}", "/a?b", "/login?next=%2Fa%3Fb"),
        ("/restore?at={inputs.a}", TIME, "/restore?at=2026-12-04T23%3A30%3A00Z"),
    ],
)
def test_only_parts_of_a_url_are_encoded(template, value, url):
    assert substitute(template, {"inputs.a": value}, ValueFormat.URL) == url


@pytest.mark.parametrize("value", ["..", "a/../b", "%2e%2e"])
def test_traversal_is_still_rejected(value):
    parameters = render_call("http", "request", {"method": "POST", "path": "/flags/{inputs.a}/off"}, a=value)
    assert get_provider("http").validate_action(ActionCall("request", parameters))


@pytest.mark.parametrize("key", ["kept", ""])
def test_input_cannot_replace_a_key(key):
    with pytest.raises(RenderError):
        render_call("http", "request", {"json": {"{inputs.a}": False, "kept": True}}, a=key)


def test_input_cannot_name_a_parameter_and_other_keys_stay_text():
    templates = {"{inputs.a}": "/", "observed": {"{inputs.a}": "/"}, "json": {"/users/{id}": 1, "{user.name}": 2}}
    assert render_call("http", "set", templates, a="path") == templates


def test_unknown_names_in_a_published_revision_stay_text():
    keys = {"{service.id}": 1, "{{service.name}}": 2}
    assert substitute(keys, {"service.name": "Shop"}, ValueFormat.JSON) == {"{service.id}": 1, "{service.name}": 2}
    assert render_free_text("{service.id} {target.version}", {}) == "{service.id} (rollback target version not set)"


def test_people_get_local_times_and_undeclared_parameters_get_utc():
    assert render_call("slack", "post", {"text": "{inputs.a}"}, a=TIME) == {"text": "5 Dec 2026, 08:30 JST"}
    parameters = render_parameters({"at": "{inputs.a}"}, {"inputs.a": TIME}, [Parameter("at", "At")])
    assert parameters == {"at": "2026-12-04T23:30:00Z"}


@seed(1)
@settings(max_examples=60)
@given(st.lists(st.sampled_from(["{", "}", "{id}", "{{name}}", "{user.name}", "{target.version}", " ", "$"])))
def test_rendered_text_is_not_filled_again(parts):
    text = " ".join(parts)
    assert render_free_text(escape_reserved(text), {"target.version": "v1"}) == text


@pytest.mark.parametrize(
    ("fields", "level"),
    [
        ({"checklists": [{"title": "A", "items": ["Tell {target.verson}"]}]}, "warning"),
        ({"checklists": [{"title": "{inputs.team}", "items": ["A"]}]}, "warning"),
        ({"documentation_tasks": ["{now.error_rate}"]}, "warning"),
        ({"steps": [{"name": "Deploy {target.version}", "manual": "A"}]}, None),
        ({"steps": [{"name": "At {time.now}", "manual": "A"}]}, "warning"),
        ({"summary": "Restores {target.version}"}, "warning"),
        ({"preconditions": ["{target.version} is built"]}, None),
        ({"steps": [{"name": "A", "manual": "At {time.now}"}]}, "error"),
        ({"steps": [{"name": "A", "manual": "A", "expect": "{target.verson}"}]}, "error"),
        ({"steps": [{"name": "A", "use": "flags.request", "with": {"json": {"{inputs.flag}": 1}}}]}, "error"),
        ({"steps": [{"name": "A", "use": "flags.set", "with": {"observed": {"{service.slug}": 1}}}]}, "error"),
        ({"messages": [{"name": "A", "audience": "public", "text": "{incident.summary}"}]}, "warning"),
        ({"steps": [{"name": "A", "use": "flags.request", "with": {"json": {"{service.slug}": 1}}}]}, None),
        ({"checklists": [{"title": "{target.version}", "items": ["GET /{id} {user.name} at {time.now}"]}]}, None),
        ({"verification": [{"title": "{target.version}", "until_minutes": 5, "items": ["{target.version}"]}]}, None),
        ({"documentation_tasks": ["{target.version}"], "data_loss": ["{target.version}"]}, None),
    ],
)
def test_linter_reports_what_nothing_would_fill(fields, level):
    playbook = {"version": 1, "slug": "a", "name": "A", "steps": [{"name": "A", "manual": "A"}], **fields}
    findings = lint(parse(json.dumps(playbook)), get_installed_catalogue())
    levels = [finding.level for finding in findings if finding.code == "unfilled_placeholder"]
    assert levels == ([level] if level else [])
