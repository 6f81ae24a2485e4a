"""A program may say what a form offers, word for word: both read one list, and the API's description names it."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Annotated, Any

import pytest
from django import forms
from django.urls import get_resolver
from pydantic import ValidationError

from apps.accounts import rest_api
from rollback_portal.api import api

# Field of a form → operation of the API and the name there.
SAME = {
    "SeverityForm.severity": "create_severity severity",
    "EnvironmentForm.kind": "create_environment kind",
    "ChangedEnvironmentForm.kind": "change_environment kind",
    "FreezeForm.stops": "create_freeze stops",
    "RoleForm.rights": "create_role rights",
    "GrantForm.rights": "set_grant rights",
    "TokenForm.scopes": "create_token scopes",
    "RuleForm.kinds": "create_rule kinds",
    "RuleForm.severities": "create_rule severities",
    "RuleForm.impacts": "create_rule impacts",
    "AuthorityForm.kind": "get_authority kind",
    "AuthorityForm.severity": "get_authority severity",
    "DeclareForm.severity": "create_incident severity",
    "FilterForm.state": "list_incidents state",
    "FilterForm.severity": "list_incidents severity",
    "ChosenForm.of": "get_figures of",
    "ChosenForm.severity": "get_figures severity",
    "WatchForm.severity": "create_watch severity",
    "AlertRuleForm.severity": "create_alert_rule severity",
    "TickForm.result": "create_tick result",
    "OutcomeForm.outcome": "create_drill_outcome outcome",
    "LinkForm.audience": "create_link audience",
    "RouteForm.audience": "create_route audience",
    "RouteForm.moment": "create_route moment",
    "UpdateForm.audience": "create_update audience",
    "UpdateForm.phase": "create_update phase",
    "LoudnessForm.everybody": "put_loudness everybody",
    "LoudnessForm.present": "put_loudness present",
}
OTHERWISE = {
    "OutsideForm.sections": "a query names them, and ignores what it does not know",
    "_Placed.severity": "what the forms of signals begin with",
    "ServiceTokenForm.scopes": "the same operation as for people, which refuses the others",
    "TimelineForm.group": "a program reads the whole timeline",
    "DetailsForm.time_zone": "one's own page only",
    "ChoiceForm.ways": "one's own page only",
    "SetUpForm.time_zone": "before there is anybody",
    "AuthorityForm.impacts": "programs may name what is said of the incident as well",
}


def offered() -> dict[str, set[str]]:
    """Return the words of every form field that offers some, whoever looks at it: no numbers, and no yes or no."""
    assert get_resolver().url_patterns  # whoever has a page is loaded now
    found = {}
    for form in _below(forms.Form):
        for name, field in getattr(form, "base_fields", {}).items():
            if isinstance(field, forms.ChoiceField) and not isinstance(field, forms.TypedChoiceField):
                words = {str(value) for value, _ in field.choices} - {""}
                if words and not words <= {"yes", "no"} and form.__module__.startswith("apps."):
                    found[f"{form.__name__}.{name}"] = words
    return found


def _below(kind: type) -> Iterator[Any]:
    for one in kind.__subclasses__():
        yield one
        yield from _below(one)


def taken(where: str) -> set[str]:
    """Return the words that the description names for a field of a body or a query."""
    operation, name = where.split()
    document = api.get_openapi_schema()
    told = next(one for path in document["paths"].values() for one in path.values() if one["operationId"] == operation)
    in_query = {one["name"]: one["schema"] for one in told.get("parameters", [])}
    body = told.get("requestBody", {}).get("content", {}).get("application/json", {}).get("schema", {})
    return set(_words(in_query.get(name) or _resolved(body, document)["properties"][name], document))


def _resolved(schema: Any, document: Any) -> Any:
    for each in (schema, *schema.get("anyOf", [])):
        if "$ref" in each:
            return document["components"]["schemas"][each["$ref"].rpartition("/")[2]]
    return schema


def _words(schema: Any, document: Any) -> Iterator[str]:
    yield from schema.get("enum", schema.get("examples", []))
    yield from [schema["const"]] if "const" in schema else []
    for each in (*schema.get("anyOf", []), *([schema["items"]] if "items" in schema else [])):
        yield from _words(_resolved(each, document), document)


def test_every_choice_of_a_form_has_its_place_in_the_api() -> None:
    assert sorted(offered()) == sorted([*SAME, *OTHERWISE])


@pytest.mark.parametrize("field", SAME)
def test_the_api_takes_what_the_form_offers(field: str) -> None:
    assert taken(SAME[field]) == offered()[field]


class Example(rest_api.Body):
    """A body with one word."""

    kind: Annotated[str, rest_api.OneOf(["production", "staging"], any_case=True)]


def test_another_word_is_refused_with_the_list() -> None:
    assert Example(kind=" Production ").kind == "production"
    with pytest.raises(ValidationError, match="Give production or staging"):
        Example(kind="prod")
