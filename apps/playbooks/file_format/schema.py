"""The playbook format as JSON Schema (draft 2020-12), for editors and CI pipelines."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from enum import StrEnum
from typing import Any

from apps.playbooks.definition import playbook
from apps.playbooks.definition.field_names import ROOT_SCOPE, get_child_scope, get_standard_name, get_stored_name
from apps.playbooks.definition.guidance import Targets
from apps.playbooks.definition.plain_field import PlainField
from apps.playbooks.definition.playbook import CONNECTION_ROLES, MAX_TARGET_MINUTES, SEVERITIES
from apps.playbooks.definition.vocabulary import (
    Audience,
    DataLoss,
    InputKind,
    OnFailure,
    Recommendation,
    RollbackScope,
    Symptom,
    TriggerLevel,
)
from apps.playbooks.file_format.descriptions import get_description
from apps.playbooks.file_format.fields import (
    DURATION_UNITS,
    MAX_ENTRIES,
    MAX_NAME_LENGTH,
    MAX_PARAMETERS,
    MAX_TEXT_LENGTH,
)
from apps.playbooks.file_format.parse_approvals import MAX_WAIT_MINUTES
from apps.playbooks.file_format.parse_people import CHECKLIST_PHASES, MAX_ITEM_LENGTH, MAX_STAGE_MINUTES
from apps.playbooks.file_format.parse_steps import MAX_STEP_SECONDS
from rollback_portal.sdk.contract import Risk

NAME_SCHEMA: dict[str, Any] = {"type": ["string", "integer"], "minLength": 1, "maxLength": MAX_NAME_LENGTH}
TEXT_SCHEMA: dict[str, Any] = {"type": ["string", "integer"], "minLength": 1, "maxLength": MAX_TEXT_LENGTH}
SLUG_SCHEMA: dict[str, Any] = {"type": ["string", "integer"], "pattern": "^[a-z0-9][a-z0-9_-]*$", "maxLength": 60}
URL_SCHEMA: dict[str, Any] = {"type": "string", "pattern": r"^https?://[^\s\\/?#@]+[^\s\\]*$"}
DURATION_SCHEMA: dict[str, Any] = {"type": "string", "pattern": "^[0-9][0-9., ]*[A-Za-z].*$"}
PERCENT_SCHEMA: dict[str, Any] = {"type": "number", "minimum": 0, "maximum": 100}
USE_SCHEMA: dict[str, Any] = {"type": "string", "pattern": f"^({'|'.join(CONNECTION_ROLES)})\\.[a-z][a-z0-9_]{{0,59}}$"}


# The schema for each kind of plain field.
PLAIN_FIELD_SCHEMAS: Mapping[str, Callable[[PlainField], dict[str, Any]]] = {
    "line": lambda spec: NAME_SCHEMA,
    "text": lambda spec: TEXT_SCHEMA,
    "texts": lambda spec: _array_schema(TEXT_SCHEMA),
    "slug": lambda spec: SLUG_SCHEMA,
    "slugs": lambda spec: _array_schema(SLUG_SCHEMA),
    "whole": lambda spec: _integer_schema(spec.minimum, spec.maximum),
    "yes_no": lambda spec: {"type": "boolean"},
    "choice": lambda spec: _enum_schema(type(spec.default), spec.default),
}


def json_schema() -> dict[str, Any]:
    """Return the schema of a version 1 playbook. Placeholders are validated by the parser, not the schema."""
    schema = _add_descriptions(_add_standard_names(build_stored_schema(), ROOT_SCOPE), ROOT_SCOPE)
    for name, plain_field in playbook.get_plain_fields().items():
        schema["properties"][get_standard_name(name)].setdefault("description", plain_field.hint or plain_field.label)
    return schema


def _add_descriptions(schema: dict[str, Any], parent: str) -> dict[str, Any]:
    """Return a copy of the schema of the field `parent`, with descriptions on the fields under it. Recursive."""
    schema = dict(schema)
    for keyword in schema.keys() & {"anyOf", "oneOf"}:
        schema[keyword] = [_add_descriptions(option, parent) for option in schema[keyword]]
    for keyword in ("items", "additionalProperties"):
        if schema.get(keyword):
            schema[keyword] = _add_descriptions(schema[keyword], parent)
    if "properties" in schema:
        schema["properties"] = {name: _add_descriptions(field, name) for name, field in schema["properties"].items()}
        for name, field in schema["properties"].items():
            if description := get_description(parent, name):
                field["description"] = description
    return schema


def _add_standard_names(schema: dict[str, Any], scope: str) -> dict[str, Any]:
    """Return a copy of `schema`, which uses old field names, that also accepts the new ones. Recursive.

    `scope` names the part of the playbook that the schema describes, such as "step", and selects its renames.
    """
    if not scope:  # nothing under this field was renamed
        return schema
    schema = dict(schema)
    for keyword in ("anyOf", "oneOf"):
        if keyword in schema:
            schema[keyword] = [_add_standard_names(option, scope) for option in schema[keyword]]
    if "items" in schema:
        schema["items"] = _add_standard_names(schema["items"], scope)
    if "properties" not in schema:
        return schema

    old_properties = schema["properties"]
    schema["properties"] = {}
    for old_name, field in old_properties.items():
        new_name = get_standard_name(old_name, scope)
        schema["properties"][new_name] = _add_standard_names(field, get_child_scope(scope, old_name))
        if new_name != old_name:
            _add_deprecated_name(schema, field, old_name, new_name)
    return schema


def _add_deprecated_name(schema: dict[str, Any], field: dict[str, Any], old_name: str, new_name: str) -> None:
    """Change an object schema in place, so that it accepts `old_name` instead of `new_name`, but never both."""
    schema["properties"][old_name] = {**field, "deprecated": True, "description": f"Use `{new_name}`."}
    dependent_schemas = schema.setdefault("dependentSchemas", {})
    dependent_schemas[old_name] = {"not": {"required": [new_name]}}
    if old_name in schema["required"]:  # require the new name unless the old one is present
        schema["required"] = [name for name in schema["required"] if name != old_name]
        schema["if"] = {"not": {"required": [old_name]}}
        schema["then"] = {"required": [new_name]}


def build_stored_schema() -> dict[str, Any]:
    """Return the playbook's JSON Schema for the editor's forms. Renamed fields appear only under their old names."""
    plain_schemas = {}  # simple fields, such as text and numbers
    for name, plain_field in playbook.get_plain_fields().items():
        build_field_schema = PLAIN_FIELD_SCHEMAS[plain_field.kind]
        plain_schemas[name] = build_field_schema(plain_field)
    all_schemas = playbook.order_by_field(plain_schemas | _special_field_schemas())

    fields: dict[str, Any] = {}
    for name, field in all_schemas.items():
        fields[name] = field
        if alias := playbook.FIELD_ALIASES.get(name):
            fields[alias] = field
    return {
        "$schema": "https://json-schema.org/draft/2020-12/schema",
        "title": "Playbook, version 1",
        **_object_schema(fields, "version", "slug", "name", "steps"),
    }


def _special_field_schemas() -> dict[str, Any]:
    """Return the schemas of the playbook fields that have their own format, such as nested objects."""
    link = _object_schema({"title": NAME_SCHEMA, "url": URL_SCHEMA, "playbook": SLUG_SCHEMA}, "title")
    applies_to = _object_schema({"organisations": _array_schema(SLUG_SCHEMA), "services": _array_schema(SLUG_SCHEMA)})
    return {
        "version": {"enum": [1, "1"]},
        "slug": SLUG_SCHEMA,
        "name": NAME_SCHEMA,
        "links": _array_schema({"anyOf": [TEXT_SCHEMA, link]}),
        "contacts": _array_schema(_contact_schema()),
        "fits": applies_to,
        "recovery": _recovery_schema(),
        "triggers": _array_schema({"anyOf": [TEXT_SCHEMA, _trigger_schema()]}),
        "decisions": _array_schema(_decision_schema()),
        "targets": _object_schema(
            {
                get_stored_name(name, "targets"): _integer_schema(1, MAX_TARGET_MINUTES)
                for name in Targets.__dataclass_fields__
            }
        ),
        "approvals": _approvals_schema(),
        "inputs": _map_schema(_input_schema(), "^[a-z][a-z0-9_]{0,39}$"),
        "losses": _array_schema(_loss_schema()),
        "steps": {**_array_schema(_step_schema()), "minItems": 1},
        "verification": _array_schema(_stage_schema()),
        "messages": _array_schema(_message_schema()),
        "checklists": _array_schema(_checklist_schema()),
    }


def _object_schema(properties: dict[str, Any], *required: str) -> dict[str, Any]:
    """Return an object schema without additional properties. Optional fields may be null, meaning absent."""
    property_schemas = {}
    for name, schema in properties.items():
        value_schema = _allow_duration_string(name, schema)
        if name not in required:
            value_schema = {"anyOf": [value_schema, {"type": "null"}]}
        property_schemas[name] = value_schema
    return {
        "type": "object",
        "properties": property_schemas,
        "additionalProperties": False,
        "required": list(required),
    }


def _allow_duration_string(name: str, schema: dict[str, Any]) -> dict[str, Any]:
    """Allow a minutes or seconds field to be written as a duration such as 15m or 1h30."""
    return {"anyOf": [schema, DURATION_SCHEMA]} if name.rpartition("_")[2] in DURATION_UNITS else schema


def _array_schema(items: dict[str, Any]) -> dict[str, Any]:
    return {"type": "array", "items": items, "maxItems": MAX_ENTRIES}


def _map_schema(values: dict[str, Any], key_pattern: str) -> dict[str, Any]:
    return {"type": "object", "additionalProperties": values, "propertyNames": {"pattern": key_pattern}}


def _integer_schema(minimum: int, maximum: int) -> dict[str, Any]:
    return {"type": "integer", "minimum": minimum, "maximum": maximum}


def _enum_schema(enum_type: type[StrEnum], default: StrEnum | None = None) -> dict[str, Any]:
    schema: dict[str, Any] = {"enum": [str(member) for member in enum_type]}
    if default:
        schema["default"] = str(default)
    return schema


def _trigger_schema() -> dict[str, Any]:
    fields = {
        "text": TEXT_SCHEMA,
        "signal": NAME_SCHEMA,
        "above": {"type": "number"},
        "above_usual_percent": {"type": "number"},
        "for_minutes": _integer_schema(0, MAX_TARGET_MINUTES),
        "within_minutes": _integer_schema(1, MAX_TARGET_MINUTES),
        "level": _enum_schema(TriggerLevel),
        "use": USE_SCHEMA,
        "with": {"type": "object", "maxProperties": MAX_PARAMETERS},
    }
    return {**_object_schema(fields), "anyOf": [{"required": ["text"]}, {"required": ["signal"]}]}


def _contact_schema() -> dict[str, Any]:
    fields = {
        "name": NAME_SCHEMA,
        "role": SLUG_SCHEMA,
        "reason": NAME_SCHEMA,
        "phone": NAME_SCHEMA,
        "email": NAME_SCHEMA,
        "url": URL_SCHEMA,
    }
    return _object_schema(fields, "name")


def _recovery_schema() -> dict[str, Any]:
    fields = {
        "usual_minutes": _integer_schema(0, MAX_TARGET_MINUTES),
        "downtime_minutes": _integer_schema(0, MAX_TARGET_MINUTES),
        "reach": _enum_schema(RollbackScope, RollbackScope.APPLICATION),
        "data_loss": _enum_schema(DataLoss, DataLoss.NEVER),
        "impact": TEXT_SCHEMA,
        "best_for": TEXT_SCHEMA,
    }
    return _object_schema(fields)


def _decision_schema() -> dict[str, Any]:
    """Return the schema of a decision matrix row: an issue, when it matches, and the recommended response."""
    fields = {
        "issue": TEXT_SCHEMA,
        "wrong": _array_schema(_enum_schema(Symptom)),  # the symptoms that match
        "above_percent": PERCENT_SCHEMA,  # this and the next field bound the share of affected users
        "up_to_percent": PERCENT_SCHEMA,
        "error_rate_above_percent": PERCENT_SCHEMA,
        "error_rate_up_to_percent": PERCENT_SCHEMA,
        "fix_above_minutes": _integer_schema(1, MAX_TARGET_MINUTES),
        "no_workaround": {"type": "boolean"},
        "severity": {"enum": list(SEVERITIES)},
        "choose": _enum_schema(Recommendation, Recommendation.THIS),
        "respond_minutes": _integer_schema(0, MAX_TARGET_MINUTES),
    }
    return _object_schema(fields, "issue")


def _approval_rule_properties() -> dict[str, Any]:
    escalation_level = _object_schema(
        {"minutes": _integer_schema(1, MAX_WAIT_MINUTES), "roles": {**_array_schema(SLUG_SCHEMA), "minItems": 1}},
        "minutes",
        "roles",
    )
    return {
        "all_of": _array_schema(SLUG_SCHEMA),
        "any_of": {**_array_schema(SLUG_SCHEMA), "minItems": 1},
        "needed": _integer_schema(1, 20),  # how many approvals from `any_of`
        "due_minutes": _integer_schema(1, MAX_WAIT_MINUTES),
        "expires_minutes": _integer_schema(1, MAX_WAIT_MINUTES),
        "told_after": _array_schema(SLUG_SCHEMA),  # the roles to notify afterwards
        "ladder": _array_schema(escalation_level),  # the escalation policy
    }


APPROVAL_RULE_CONSTRAINTS: dict[str, Any] = {
    "not": {"required": ["all_of", "any_of"]},
    "dependentRequired": {"needed": ["any_of"]},
}


def _approvals_schema() -> dict[str, Any]:
    """Return the schema of a playbook's approval rule, which can have an override for each severity."""
    overrides = {
        severity: _object_schema(_approval_rule_properties()) | APPROVAL_RULE_CONSTRAINTS for severity in SEVERITIES
    }
    properties = _approval_rule_properties()
    properties["by_severity"] = _object_schema(overrides)
    return _object_schema(properties) | APPROVAL_RULE_CONSTRAINTS


def _step_approvals_schema() -> dict[str, Any]:
    """Return the schema of a step's approval rule, which must name at least one role."""
    properties = {**_approval_rule_properties(), "all_of": {**_array_schema(SLUG_SCHEMA), "minItems": 1}}
    requires_roles = {"anyOf": [{"required": ["all_of"]}, {"required": ["any_of"]}]}
    return {**_object_schema(properties), **APPROVAL_RULE_CONSTRAINTS, **requires_roles}


def _input_schema() -> dict[str, Any]:
    fields = {
        "title": NAME_SCHEMA,
        "kind": _enum_schema(InputKind, InputKind.TEXT),
        "required": {"type": "boolean"},
        "default": {"anyOf": [TEXT_SCHEMA, _array_schema(TEXT_SCHEMA)]},
        "choices": _array_schema(TEXT_SCHEMA),
    }
    return _object_schema(fields)


def _loss_schema() -> dict[str, Any]:
    return {"anyOf": [TEXT_SCHEMA, _object_schema({"name": SLUG_SCHEMA, "text": TEXT_SCHEMA}, "text")]}


def _step_schema() -> dict[str, Any]:
    """Return the schema of a step: an action, a check, a manual step or an approval gate."""
    common = {
        "name": NAME_SCHEMA,
        "on_failure": _enum_schema(OnFailure),
        "usual_seconds": _integer_schema(0, MAX_STEP_SECONDS),
        "gives_up_seconds": _integer_schema(1, MAX_STEP_SECONDS),
        "losses": _array_schema(_loss_schema()),
        "approvals": _step_approvals_schema(),
        "only_if": {"anyOf": [TEXT_SCHEMA, _array_schema(TEXT_SCHEMA)]},
        "if_it_fails": SLUG_SCHEMA,  # the fallback playbook
        "turns_on": SLUG_SCHEMA,  # a toggle that a later step must turn off
        "turns_off": SLUG_SCHEMA,
        "replaces": TEXT_SCHEMA,  # the manual instructions that the step was converted from
    }
    manual_fields = {
        "human": TEXT_SCHEMA,  # the instructions
        "evidence": {"type": "boolean"},
        "risk": _enum_schema(Risk, Risk.SAFE),
        "restores": {"type": "boolean"},
        "changes": TEXT_SCHEMA,
        "expect": TEXT_SCHEMA,
    }
    parameters = {"type": "object", "maxProperties": MAX_PARAMETERS}
    check = {"oneOf": [_http_check_schema(), _provider_check_schema(parameters)]}

    changing = {**common, "reverses_migrations": _array_schema(TEXT_SCHEMA)}
    action_step = _object_schema({**changing, "use": USE_SCHEMA, "with": parameters}, "name", "use")
    check_step = _object_schema({**common, "check": check}, "name", "check")
    manual_step = _object_schema({**changing, **manual_fields}, "name", "human")
    approval_gate = _object_schema(common, "name", "approvals")
    return {"oneOf": [action_step, check_step, manual_step, approval_gate]}


def _http_check_schema() -> dict[str, Any]:
    fields = {
        "path": {"type": "string", "pattern": r"^/(?!/)[^\s\\]*$"},  # one leading slash; no whitespace or backslash
        "url": URL_SCHEMA,
        "method": {"enum": ["GET", "HEAD"], "default": "GET"},
        "status": _integer_schema(100, 599),
        "contains": TEXT_SCHEMA,
        "header": {"type": "object", "maxProperties": MAX_PARAMETERS},
        "json": {"type": "object"},
        **_check_timing_properties(),
    }
    return {**_object_schema(fields), "oneOf": [{"required": ["path"]}, {"required": ["url"]}]}


def _provider_check_schema(parameters: dict[str, Any]) -> dict[str, Any]:
    return _object_schema({"use": USE_SCHEMA, "with": parameters, **_check_timing_properties()}, "use")


def _check_timing_properties() -> dict[str, Any]:
    max_minutes = MAX_STEP_SECONDS // 60
    return {"within_seconds": _integer_schema(1, MAX_STEP_SECONDS), "holds_minutes": _integer_schema(1, max_minutes)}


def _stage_schema() -> dict[str, Any]:
    """Return the schema of a follow-up stage: a period after a run, with automated checks or checklist items."""
    check = {"oneOf": [_http_check_schema(), _provider_check_schema({"type": "object"})]}
    check_step = _object_schema({"name": NAME_SCHEMA, "check": check}, "name", "check")
    fields = {
        "title": NAME_SCHEMA,
        "from_minutes": _integer_schema(0, MAX_STAGE_MINUTES),
        "until_minutes": _integer_schema(1, MAX_STAGE_MINUTES),
        "checks": _array_schema(check_step),
        "items": _checklist_items_schema(),
    }
    return {
        **_object_schema(fields, "title", "until_minutes"),
        "anyOf": [{"required": ["checks"]}, {"required": ["items"]}],
    }


def _message_schema() -> dict[str, Any]:
    fields = {
        "name": NAME_SCHEMA,
        "audience": _enum_schema(Audience, Audience.INTERNAL),
        "channel": NAME_SCHEMA,
        "subject": NAME_SCHEMA,
        "text": TEXT_SCHEMA,
    }
    return _object_schema(fields, "name", "text")


def _checklist_schema() -> dict[str, Any]:
    return _object_schema(
        {
            "title": NAME_SCHEMA,
            "when": {"enum": list(CHECKLIST_PHASES), "default": "after"},
            "items": _checklist_items_schema(),
        },
        "title",
        "items",
    )


def _checklist_items_schema() -> dict[str, Any]:
    item_text = {**TEXT_SCHEMA, "maxLength": MAX_ITEM_LENGTH}
    item = {
        "id": SLUG_SCHEMA,
        "text": item_text,
        "role": SLUG_SCHEMA,
        "due_minutes": _integer_schema(1, 90 * 24 * 60),
        "due_business_days": _integer_schema(1, 90),
        "proven_by": NAME_SCHEMA,  # a step whose success makes the item unnecessary
    }
    return _array_schema({"anyOf": [item_text, _object_schema(item, "text")]})
