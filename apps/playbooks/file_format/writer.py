"""Serialize a playbook as a plain document, as canonical bytes with their hash, or as readable YAML.

Parsing any of the three yields an equal `Definition`.
"""

from __future__ import annotations

import hashlib
import json
from collections.abc import Mapping
from typing import Any

from apps.playbooks.definition import playbook
from apps.playbooks.definition.field_names import to_standard_names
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
        name: _omit_default(getattr(definition, name), plain_field.default)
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
        "fits": _omit_empty({"organisations": definition.fits.organisations, "services": definition.fits.services}),
        "recovery": _serialize_recovery(definition.recovery),
        "triggers": [_serialize_trigger(trigger) for trigger in definition.triggers],
        "decisions": [_serialize_decision(rule) for rule in definition.decisions],
        "targets": _omit_empty(vars(definition.targets)) if definition.targets else None,
        "approvals": _serialize_approvals(definition),
        "inputs": {declaration.name: _serialize_input(declaration) for declaration in definition.inputs},
        "losses": _serialize_losses(definition.losses),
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
                "restores": _omit_default(step.restores, False),
                "changes": step.changes,
                "expect": step.expect,
            }
        )
    return fields | _omit_empty(
        {
            "losses": _serialize_losses(step.losses),
            "on_failure": _omit_default(step.on_failure, default_on_failure),
            "usual_seconds": step.usual_seconds,
            "gives_up_seconds": step.gives_up_seconds,  # the timeout
            "approvals": _serialize_rule(step.approvals, Approvals()) if step.approvals else None,
            "only_if": [str(condition) for condition in step.only_if],
            "if_it_fails": step.if_it_fails,  # the fallback playbook's slug
            "turns_on": step.turns_on,
            "turns_off": step.turns_off,
            "replaces": step.replaces,  # the manual instructions that this step automates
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
            "header": dict(check.header),
            "use": check.use,
            "with": _to_builtin_types(check.parameters),
            "within_seconds": _omit_default(check.within_seconds, CHECK_WITHIN_SECONDS),
            "holds_minutes": _omit_default(check.holds_minutes, 0),  # how long the check must keep passing
        }
    )
    if check.json is not None:  # written even if it is empty
        fields["json"] = _to_builtin_types(check.json)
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
    if rule.told_after != defaults.told_after:  # the roles to notify afterwards
        fields["told_after"] = list(rule.told_after)
    if rule.ladder != defaults.ladder:  # the escalation policy
        fields["ladder"] = [{"minutes": level.minutes, "roles": list(level.roles)} for level in rule.ladder]
    return fields


def _serialize_trigger(trigger: Trigger) -> str | dict[str, Any]:
    """Serialize a trigger as a mapping, with its parameters under "with", or as a string if it has only text."""
    attributes = dict(vars(trigger))
    attributes["with"] = _to_builtin_types(attributes.pop("parameters"))
    fields = _omit_empty(attributes)
    return trigger.text if fields.keys() == {"text"} else fields


def _serialize_link(link: Link) -> str | dict[str, Any]:
    fields = _omit_empty(vars(link))
    return link.title if fields.keys() == {"title"} else fields


def _serialize_recovery(recovery: Recovery | None) -> dict[str, Any] | None:
    if recovery is None:
        return None
    optional_fields = _omit_empty({**vars(recovery), "data_loss": _omit_default(recovery.data_loss, DataLoss.NEVER)})
    # "reach" is how much is rolled back. It is written even if it is the default, so that the mapping is never empty.
    return {"reach": str(recovery.reach), **optional_fields}


def _serialize_decision(rule: DecisionRule) -> dict[str, Any]:
    """Serialize a row of the decision matrix, omitting defaults. By default, a row recommends this playbook."""
    fields = {
        **vars(rule),
        "choose": _omit_default(rule.choose, Recommendation.THIS),
        "no_workaround": _omit_default(rule.no_workaround, False),
    }
    del fields["line"]  # the source position is not part of the content
    return _omit_empty(fields)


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
    return [_omit_empty(vars(item)) for item in items]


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
