"""The form of a playbook as JSON Schema (draft 2020-12), for editors and pipelines."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from enum import StrEnum
from typing import Any

from apps.playbooks.definition import playbook
from apps.playbooks.definition.guidance import Targets
from apps.playbooks.definition.plain_field import PlainField
from apps.playbooks.definition.playbook import CONNECTION_ROLES, LONGEST_TARGET_MINUTES, SEVERITIES
from apps.playbooks.definition.vocabulary import (
    Audience,
    DataLoss,
    InputKind,
    Level,
    OnFailure,
    Reach,
    Way,
    Wrong,
)
from apps.playbooks.file_format.fields import LONGEST_NAME, LONGEST_TEXT, MOST_ENTRIES, MOST_PARAMETERS, UNITS
from apps.playbooks.file_format.parse_approvals import LONGEST_WAIT_MINUTES
from apps.playbooks.file_format.parse_people import LATEST_MINUTES, LONGEST_ITEM, WHENS
from apps.playbooks.file_format.parse_steps import LONGEST_STEP_SECONDS
from rollback_portal.sdk.contract import Risk

Schema = dict[str, Any]
NAME: Schema = {"type": ["string", "integer"], "minLength": 1, "maxLength": LONGEST_NAME}
TEXT: Schema = {"type": ["string", "integer"], "minLength": 1, "maxLength": LONGEST_TEXT}
SLUG: Schema = {"type": ["string", "integer"], "pattern": "^[a-z0-9][a-z0-9_-]*$", "maxLength": 60}
ADDRESS: Schema = {"type": "string", "pattern": r"^https?://[^\s\\/?#@]+[^\s\\]*$"}
LENGTH: Schema = {"type": "string", "pattern": "^[0-9][0-9., ]*[A-Za-z].*$"}
SHARE: Schema = {"type": "number", "minimum": 0, "maximum": 100}
USE: Schema = {"type": "string", "pattern": f"^({'|'.join(CONNECTION_ROLES)})\\.[a-z][a-z0-9_]{{0,59}}$"}


# What a plain field of each kind may hold.
PLAIN: Mapping[str, Callable[[PlainField], Schema]] = {
    "line": lambda one: NAME,
    "text": lambda one: TEXT,
    "texts": lambda one: _list(TEXT),
    "slug": lambda one: SLUG,
    "slugs": lambda one: _list(SLUG),
    "whole": lambda one: _whole(one.least, one.most),
    "yes_no": lambda one: {"type": "boolean"},
    "choice": lambda one: _words(type(one.usual), one.usual),
}


def json_schema() -> Schema:
    """Return the schema that every playbook of version 1 meets. Placeholders are checked when it is read."""
    fields: Schema = {}
    plain = {name: PLAIN[one.kind](one) for name, one in playbook.plain_fields().items()}
    for name, field in playbook.in_order(plain | _special_fields()).items():
        fields |= {name: field} | ({playbook.OTHER_NAMES[name]: field} if name in playbook.OTHER_NAMES else {})
    return {
        "$schema": "https://json-schema.org/draft/2020-12/schema",
        "title": "Playbook, version 1",
        **_record(fields, "version", "slug", "name", "steps"),
    }


def _special_fields() -> Schema:
    """Return the fields that have parts or a rule of their own; `playbook.Definition` declares the others."""
    return {
        "version": {"enum": [1, "1"]},
        "slug": SLUG,
        "name": NAME,
        "links": _list({"anyOf": [TEXT, _record({"title": NAME, "url": ADDRESS, "playbook": SLUG}, "title")]}),
        "contacts": _list(_contact()),
        "fits": _record({"organisations": _list(SLUG), "services": _list(SLUG)}),
        "recovery": _recovery(),
        "triggers": _list({"anyOf": [TEXT, _trigger()]}),
        "decisions": _list(_decision()),
        "targets": _record({name: _whole(1, LONGEST_TARGET_MINUTES) for name in Targets.__dataclass_fields__}),
        "approvals": _approvals(),
        "inputs": _map(_input(), "^[a-z][a-z0-9_]{0,39}$"),
        "losses": _list(_loss()),
        "steps": {**_list(_step()), "minItems": 1},
        "verification": _list(_stage()),
        "messages": _list(_message()),
        "checklists": _list(_checklist()),
    }


def _record(properties: Schema, *required: str) -> Schema:
    """Return a mapping that knows only these fields; a field may also be empty, which means absent."""
    loose = {
        name: one if name in required else {"anyOf": [one, {"type": "null"}]}
        for name, one in ((name, _or_length(name, one)) for name, one in properties.items())
    }
    return {"type": "object", "properties": loose, "additionalProperties": False, "required": list(required)}


def _or_length(name: str, one: Schema) -> Schema:
    """Let a number of minutes or seconds also be written as 15m or 1h30."""
    return {"anyOf": [one, LENGTH]} if name.rpartition("_")[2] in UNITS else one


def _list(items: Schema) -> Schema:
    return {"type": "array", "items": items, "maxItems": MOST_ENTRIES}


def _map(values: Schema, names: str) -> Schema:
    return {"type": "object", "additionalProperties": values, "propertyNames": {"pattern": names}}


def _whole(least: int, most: int) -> Schema:
    return {"type": "integer", "minimum": least, "maximum": most}


def _words(words: type[StrEnum], usual: StrEnum | None = None) -> Schema:
    return {"enum": [str(word) for word in words]} | ({"default": str(usual)} if usual else {})


def _trigger() -> Schema:
    fields = {
        "text": TEXT,
        "signal": NAME,
        "above": {"type": "number"},
        "above_usual_percent": {"type": "number"},
        "for_minutes": _whole(0, LONGEST_TARGET_MINUTES),
        "within_minutes": _whole(1, LONGEST_TARGET_MINUTES),
        "level": _words(Level),
        "use": USE,
        "with": {"type": "object", "maxProperties": MOST_PARAMETERS},
    }
    return {**_record(fields), "anyOf": [{"required": ["text"]}, {"required": ["signal"]}]}


def _contact() -> Schema:
    fields = {"name": NAME, "role": SLUG, "reason": NAME, "phone": NAME, "email": NAME, "url": ADDRESS}
    return _record(fields, "name")


def _recovery() -> Schema:
    fields = {
        "usual_minutes": _whole(0, LONGEST_TARGET_MINUTES),
        "downtime_minutes": _whole(0, LONGEST_TARGET_MINUTES),
        "reach": _words(Reach, Reach.APPLICATION),
        "data_loss": _words(DataLoss, DataLoss.NEVER),
        "impact": TEXT,
        "best_for": TEXT,
    }
    return _record(fields)


def _decision() -> Schema:
    fields = {
        "issue": TEXT,
        "wrong": _list(_words(Wrong)),
        "above_percent": SHARE,
        "up_to_percent": SHARE,
        "fix_above_minutes": _whole(1, LONGEST_TARGET_MINUTES),
        "no_workaround": {"type": "boolean"},
        "severity": {"enum": list(SEVERITIES)},
        "choose": _words(Way, Way.THIS),
        "respond_minutes": _whole(0, LONGEST_TARGET_MINUTES),
    }
    return _record(fields, "issue")


def _rule() -> Schema:
    rung = _record(
        {"minutes": _whole(1, LONGEST_WAIT_MINUTES), "roles": {**_list(SLUG), "minItems": 1}}, "minutes", "roles"
    )
    return {
        "all_of": _list(SLUG),
        "any_of": {**_list(SLUG), "minItems": 1},
        "needed": _whole(1, 20),
        "due_minutes": _whole(1, LONGEST_WAIT_MINUTES),
        "expires_minutes": _whole(1, LONGEST_WAIT_MINUTES),
        "told_after": _list(SLUG),
        "ladder": _list(rung),
    }


ONE_RULE: Schema = {"not": {"required": ["all_of", "any_of"]}, "dependentRequired": {"needed": ["any_of"]}}


def _approvals() -> Schema:
    by_severity = _record({severity: {**_record(_rule()), **ONE_RULE} for severity in SEVERITIES})
    return {**_record({**_rule(), "by_severity": by_severity}), **ONE_RULE}


def _step_approvals() -> Schema:
    """Somebody must be named, otherwise a step would ask nobody."""
    somebody = {**_rule(), "all_of": {**_list(SLUG), "minItems": 1}}
    named = {"anyOf": [{"required": ["all_of"]}, {"required": ["any_of"]}]}
    return {**_record(somebody), **ONE_RULE, **named}


def _input() -> Schema:
    fields = {
        "title": NAME,
        "kind": _words(InputKind, InputKind.TEXT),
        "required": {"type": "boolean"},
        "default": {"anyOf": [TEXT, _list(TEXT)]},
        "choices": _list(TEXT),
    }
    return _record(fields)


def _loss() -> Schema:
    return {"anyOf": [TEXT, _record({"name": SLUG, "text": TEXT}, "text")]}


def _step() -> Schema:
    common = {
        "name": NAME,
        "on_failure": _words(OnFailure),
        "usual_seconds": _whole(0, LONGEST_STEP_SECONDS),
        "gives_up_seconds": _whole(1, LONGEST_STEP_SECONDS),
        "losses": _list(_loss()),
        "approvals": _step_approvals(),
        "only_if": {"anyOf": [TEXT, _list(TEXT)]},
        "if_it_fails": SLUG,
        "turns_on": SLUG,
        "turns_off": SLUG,
    }
    human = {
        "human": TEXT,
        "evidence": {"type": "boolean"},
        "risk": _words(Risk, Risk.SAFE),
        "restores": {"type": "boolean"},
        "changes": TEXT,
        "expect": TEXT,
    }
    parameters = {"type": "object", "maxProperties": MOST_PARAMETERS}
    return {
        "oneOf": [
            _record({**common, "use": USE, "with": parameters}, "name", "use"),
            _record({**common, "check": {"oneOf": [_check(), _asked(parameters)]}}, "name", "check"),
            _record({**common, **human}, "name", "human"),
            _record(common, "name", "approvals"),
        ]
    }


def _check() -> Schema:
    fields = {
        "path": {"type": "string", "pattern": r"^/(?!/)[^\s\\]*$"},
        "url": ADDRESS,
        "method": {"enum": ["GET", "HEAD"], "default": "GET"},
        "status": _whole(100, 599),
        "contains": TEXT,
        "header": {"type": "object", "maxProperties": MOST_PARAMETERS},
        "json": {"type": "object"},
        **_clocks_of_check(),
    }
    return {**_record(fields), "oneOf": [{"required": ["path"]}, {"required": ["url"]}]}


def _asked(parameters: Schema) -> Schema:
    """A check that a provider declares."""
    return _record({"use": USE, "with": parameters, **_clocks_of_check()}, "use")


def _clocks_of_check() -> Schema:
    longest = LONGEST_STEP_SECONDS
    return {"within_seconds": _whole(1, longest), "holds_minutes": _whole(1, longest // 60)}


def _stage() -> Schema:
    check = _record({"name": NAME, "check": {"oneOf": [_check(), _asked({"type": "object"})]}}, "name", "check")
    fields = {
        "title": NAME,
        "from_minutes": _whole(0, LATEST_MINUTES),
        "until_minutes": _whole(1, LATEST_MINUTES),
        "checks": _list(check),
        "items": _items(),
    }
    return {**_record(fields, "title", "until_minutes"), "anyOf": [{"required": ["checks"]}, {"required": ["items"]}]}


def _message() -> Schema:
    fields = {
        "name": NAME,
        "audience": _words(Audience, Audience.INTERNAL),
        "channel": NAME,
        "subject": NAME,
        "text": TEXT,
    }
    return _record(fields, "name", "text")


def _checklist() -> Schema:
    return _record(
        {"title": NAME, "when": {"enum": list(WHENS), "default": "after"}, "items": _items()}, "title", "items"
    )


def _items() -> Schema:
    short = {**TEXT, "maxLength": LONGEST_ITEM}
    item = {
        "id": SLUG,
        "text": short,
        "role": SLUG,
        "due_minutes": _whole(1, 90 * 24 * 60),
        "due_business_days": _whole(1, 90),
        "proven_by": NAME,
    }
    return _list({"anyOf": [short, _record(item, "text")]})
