"""Serialize a playbook as a plain document, as canonical bytes with their hash, or as readable YAML.

Parsing any of the three yields an equal `Definition`.
"""

from __future__ import annotations

import hashlib
import json
from collections.abc import Mapping
from typing import Any

from apps.playbooks.definition import playbook
from apps.playbooks.definition.field_names import get_standard_name, get_stored_name, to_standard_names
from apps.playbooks.definition.guidance import Checklist, ChecklistItem, DecisionRule, Link, Recovery, Trigger
from apps.playbooks.definition.playbook import (
    CHECK_WITHIN_SECONDS,
    DEFAULT_APPROVALS,
    ActionStep,
    Approvals,
    Check,
    CheckStep,
    Definition,
    HumanStep,
    Input,
    Loss,
    Stage,
    Step,
)
from apps.playbooks.definition.vocabulary import DataLoss, InputKind, OnFailure, Recommendation
from apps.playbooks.yaml_text import writer
from rollback_portal.sdk.contract import Risk


def to_canonical_bytes(definition: Definition) -> bytes:
    """Return the canonical serialization: compact JSON with sorted keys and no default values."""
    text = json.dumps(
        to_document(definition), ensure_ascii=False, sort_keys=True, separators=(",", ":"), allow_nan=False
    )
    return text.encode()


def content_hash(definition: Definition) -> str:
    """Return the SHA-256 of the canonical bytes as 64 lowercase hex digits."""
    return hashlib.sha256(to_canonical_bytes(definition)).hexdigest()


def to_yaml(definition: Definition) -> str:
    """Return the playbook as YAML in reading order. Comments from the original text are not preserved."""
    return writer.emit(to_standard_names(to_document(definition)))


def to_document(definition: Definition) -> dict[str, Any]:
    """Return the playbook as dicts, lists and scalars under the stored field names, omitting default values."""
    plain_values = {
        name: _omit_default(getattr(definition, get_standard_name(name)), plain_field.default)
        for name, plain_field in playbook.get_plain_fields().items()
    }
    all_values = plain_values | _serialize_special_fields(definition)
    return playbook.order_by_field(_omit_empty(all_values))


def _serialize_special_fields(definition: Definition) -> dict[str, Any]:
    """Serialize the playbook fields that have their own format, such as nested objects, under their stored names."""
    return {
        "version": definition.version,
        "slug": definition.slug,
        "name": definition.name,
        "links": [_serialize_link(link) for link in definition.links],
        "contacts": [_omit_empty(vars(contact)) for contact in definition.contacts],
        "fits": _omit_empty(
            {"organisations": definition.applies_to.organisations, "services": definition.applies_to.services}
        ),
        "recovery": _serialize_recovery(definition.recovery),
        "triggers": [_serialize_trigger(trigger) for trigger in definition.triggers],
        "decisions": [_serialize_decision(rule) for rule in definition.decisions],
        "targets": _serialize_fields(vars(definition.targets), "targets") if definition.targets else None,
        "approvals": _serialize_approvals(definition),
        "inputs": {declaration.name: _serialize_input(declaration) for declaration in definition.inputs},
        "losses": _serialize_losses(definition.data_loss),
        "steps": [serialize_step(step) for step in definition.steps],
        "verification": [_serialize_stage(stage) for stage in definition.verification],
        "messages": [_omit_empty(vars(message)) for message in definition.messages],
        "checklists": [_serialize_checklist(checklist) for checklist in definition.checklists],
    }


def _serialize_checklist(checklist: Checklist) -> dict[str, Any]:
    optional_fields = _omit_empty({"when": _omit_default(checklist.when, "after")})
    return {"title": checklist.title, **optional_fields, "items": _serialize_items(checklist.items)}


def serialize_step(step: Step) -> dict[str, Any]:
    """Return a step under the stored field names, omitting empty and default values."""
    fields: dict[str, Any] = {"name": step.name}
    default_on_failure = OnFailure.HALT
    if isinstance(step, ActionStep):
        fields["use"] = step.use
        if step.parameters:
            fields["with"] = _to_builtin_types(step.parameters)
        default_on_failure = OnFailure.CONTINUE if step.is_message else OnFailure.HALT
    elif isinstance(step, CheckStep):
        fields["check"] = _serialize_check(step.check)
    elif isinstance(step, HumanStep):
        fields["human"] = step.instructions
        fields |= _omit_empty(
            {
                "evidence": _omit_default(step.evidence, False),
                "risk": _omit_default(step.risk, Risk.SAFE),
                "restores": _omit_default(step.restores_database, False),
                "changes": step.effect,
                "expect": step.expect,
            }
        )
    return fields | _omit_empty(
        {
            "losses": _serialize_losses(step.data_loss),
            "on_failure": _omit_default(step.on_failure, default_on_failure),
            "usual_seconds": step.expected_seconds,
            "gives_up_seconds": step.timeout_seconds,
            "approvals": _serialize_rule(step.approvals, Approvals()) if step.approvals else None,
            "only_if": [str(condition) for condition in step.only_if],
            "if_it_fails": step.fallback_playbook,
            "turns_on": step.enables,
            "turns_off": step.disables,
            "reverses_migrations": list(step.reverses_migrations),
            "replaces": step.original_instructions,
        }
    )


def _serialize_check(check: Check) -> dict[str, Any]:
    fields = _omit_empty(
        {
            "path": check.path,
            "url": check.url,
            "method": _omit_default(check.method, "GET"),
            "status": check.status,
            "contains": check.contains,
            "header": dict(check.expected_headers),
            "use": check.use,
            "with": _to_builtin_types(check.parameters),
            "within_seconds": _omit_default(check.within_seconds, CHECK_WITHIN_SECONDS),
            "holds_minutes": _omit_default(check.stable_minutes, 0),
        }
    )
    if check.expected_json is not None:  # written even if it is empty
        fields["json"] = _to_builtin_types(check.expected_json)
    return fields


def _serialize_approvals(definition: Definition) -> dict[str, Any]:
    """Serialize how the playbook's approval rule differs from the default, and each severity's rule from that."""
    rule = definition.approvals
    overrides = {
        severity: _serialize_rule(override, defaults=rule)
        for severity, override in definition.approvals_by_severity.items()
        if override != rule
    }
    return _serialize_rule(rule, DEFAULT_APPROVALS) | _omit_empty({"by_severity": overrides})


def _serialize_rule(rule: Approvals, defaults: Approvals) -> dict[str, Any]:
    """Serialize only the parts of `rule` that differ from `defaults`."""
    fields: dict[str, Any] = {}
    approvers_differ = (rule.all_of, rule.any_of, rule.needed) != (defaults.all_of, defaults.any_of, defaults.needed)
    if approvers_differ:
        if rule.any_of:
            fields["any_of"] = list(rule.any_of)
            if rule.needed != 1:  # the number of approvals, which defaults to one
                fields["needed"] = rule.needed
        else:
            fields["all_of"] = list(rule.all_of)
    if rule.due_minutes != defaults.due_minutes:
        fields["due_minutes"] = rule.due_minutes
    if rule.expires_minutes != defaults.expires_minutes:
        fields["expires_minutes"] = rule.expires_minutes
    if rule.notify_afterwards != defaults.notify_afterwards:
        fields["told_after"] = list(rule.notify_afterwards)
    if rule.escalation_policy != defaults.escalation_policy:
        fields["ladder"] = [{"minutes": level.minutes, "roles": list(level.roles)} for level in rule.escalation_policy]
    return fields


def _serialize_trigger(trigger: Trigger) -> str | dict[str, Any]:
    """Serialize a trigger as a mapping, with its parameters under "with", or as a string if it has only text."""
    attributes = dict(vars(trigger))
    attributes["with"] = _to_builtin_types(attributes.pop("parameters"))
    fields = _serialize_fields(attributes, "trigger")
    return trigger.text if fields.keys() == {"text"} else fields


def _serialize_link(link: Link) -> str | dict[str, Any]:
    fields = _omit_empty(vars(link))
    return link.title if fields.keys() == {"title"} else fields


def _serialize_recovery(recovery: Recovery | None) -> dict[str, Any] | None:
    if recovery is None:
        return None
    # The scope comes first. It is written even if it is the default, so that the mapping is never empty.
    fields = {"scope": recovery.scope, **vars(recovery), "data_loss": _omit_default(recovery.data_loss, DataLoss.NEVER)}
    return _serialize_fields(fields, "recovery")


def _serialize_decision(rule: DecisionRule) -> dict[str, Any]:
    """Serialize a row of the decision matrix, omitting defaults. By default, a row recommends this playbook."""
    fields = {
        **vars(rule),
        "recommendation": _omit_default(rule.recommendation, Recommendation.THIS),
        "no_workaround": _omit_default(rule.no_workaround, False),
    }
    del fields["line"]  # the source position is not part of the content
    return _serialize_fields(fields, "decision")


def _serialize_stage(stage: Stage) -> dict[str, Any]:
    return {"title": stage.title} | _omit_empty(
        {
            "from_minutes": _omit_default(stage.from_minutes, 0),
            "until_minutes": stage.until_minutes,
            "checks": [serialize_step(check) for check in stage.checks],
            "items": _serialize_items(stage.items),
        }
    )


def _serialize_input(declaration: Input) -> dict[str, Any]:
    return {"title": declaration.title} | _omit_empty(
        {
            "kind": _omit_default(declaration.kind, InputKind.TEXT),
            "required": _omit_default(declaration.required, False),
            "default": declaration.default,
            "choices": declaration.choices,
        }
    )


def _serialize_losses(losses: tuple[Loss, ...]) -> list[dict[str, Any]]:
    return [{"name": loss.name, "text": loss.text} for loss in losses]


def _serialize_items(items: tuple[ChecklistItem, ...]) -> list[dict[str, Any]]:
    return [_serialize_fields(vars(item), "item") for item in items]


def _serialize_fields(attributes: Mapping[str, object], scope: str) -> dict[str, Any]:
    """Return the attributes that are not empty under their stored names."""
    return {get_stored_name(name, scope): value for name, value in _omit_empty(attributes).items()}


def _omit_default(value: object, default: object) -> object:
    return None if value == default else value


def _omit_empty(fields: Mapping[str, object]) -> dict[str, Any]:
    """Drop empty values, and convert tuples to lists and enum members to strings."""
    empty_values: tuple[object, ...] = (None, "", (), [], {})
    return {name: _to_builtin_types(value) for name, value in fields.items() if value not in empty_values}


def _to_builtin_types(value: object) -> object:
    """Recursively convert string enums to `str`, mappings to dicts and tuples to lists."""
    if isinstance(value, str):
        return str(value)
    if isinstance(value, Mapping):
        return {str(name): _to_builtin_types(child) for name, child in value.items()}
    if isinstance(value, (list, tuple)):
        return [_to_builtin_types(child) for child in value]
    return value
