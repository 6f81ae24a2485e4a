"""Write a playbook down: as a plain document, as canonical bytes with their hash, and as YAML for people.

Reading any of the three gives back an equal Definition.
"""

from __future__ import annotations

import hashlib
import json
from collections.abc import Mapping
from typing import Any

from apps.playbooks.definition import playbook
from apps.playbooks.definition.guidance import ChecklistItem, DecisionRule, Link, Recovery, Trigger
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
from apps.playbooks.definition.vocabulary import DataLoss, InputKind, OnFailure, Way
from apps.playbooks.yaml_text import writer
from rollback_portal.sdk.contract import Risk

Document = dict[str, Any]


def canonical(definition: Definition) -> bytes:
    """Return the one byte sequence that stands for this content: JSON, sorted, nothing superfluous."""
    text = json.dumps(document(definition), ensure_ascii=False, sort_keys=True, separators=(",", ":"), allow_nan=False)
    return text.encode()


def content_hash(definition: Definition) -> str:
    """Return the SHA-256 of the canonical bytes as 64 lowercase hex digits."""
    return hashlib.sha256(canonical(definition)).hexdigest()


def to_yaml(definition: Definition) -> str:
    """Return the playbook as YAML in the order people read it. Comments of an earlier text are not kept."""
    return writer.emit(document(definition))


def document(definition: Definition) -> Document:
    """Return the playbook as mappings, lists and scalars, without what equals its default."""
    plain = {name: _unless(getattr(definition, name), one.usual) for name, one in playbook.plain_fields().items()}
    return playbook.in_order(_without_empty(plain | _special_fields(definition)))


def _special_fields(definition: Definition) -> Document:
    """Return the fields that have parts or a rule of their own; `playbook.Definition` declares the others."""
    return {
        "version": definition.version,
        "slug": definition.slug,
        "name": definition.name,
        "links": [_link(link) for link in definition.links],
        "contacts": [_without_empty(vars(contact)) for contact in definition.contacts],
        "fits": _without_empty({"organisations": definition.fits.organisations, "services": definition.fits.services}),
        "recovery": _recovery(definition.recovery),
        "triggers": [_trigger(trigger) for trigger in definition.triggers],
        "decisions": [_decision(rule) for rule in definition.decisions],
        "targets": _without_empty(vars(definition.targets)) if definition.targets else None,
        "approvals": _approvals(definition),
        "inputs": {entry.name: _input(entry) for entry in definition.inputs},
        "losses": _losses(definition.losses),
        "steps": [step_document(step) for step in definition.steps],
        "verification": [_stage(stage) for stage in definition.verification],
        "messages": [_without_empty(vars(message)) for message in definition.messages],
        "checklists": [
            {"title": one.title} | _without_empty({"when": _unless(one.when, "after")}) | {"items": _items(one.items)}
            for one in definition.checklists
        ],
    }


def step_document(step: Step) -> Document:
    """Return one step as it is written in a playbook."""
    what: Document = {"name": step.name}
    usual_reaction = OnFailure.HALT
    if isinstance(step, ActionStep):
        what |= {"use": step.use} | _without_empty({"with": _plain(step.parameters)})
        usual_reaction = OnFailure.CONTINUE if step.is_message else OnFailure.HALT
    elif isinstance(step, CheckStep):
        what["check"] = _check(step.check)
    elif isinstance(step, HumanStep):
        what |= {"human": step.instructions} | _without_empty(
            {
                "evidence": step.evidence or None,
                "risk": _unless(step.risk, Risk.SAFE),
                "restores": step.restores or None,
                "changes": step.changes,
                "expect": step.expect,
            }
        )
    return what | _without_empty(
        {
            "losses": _losses(step.losses),
            "on_failure": _unless(step.on_failure, usual_reaction),
            "usual_seconds": step.usual_seconds,
            "gives_up_seconds": step.gives_up_seconds,
            "approvals": _rule(step.approvals, Approvals()) if step.approvals else None,
            "only_if": [str(condition) for condition in step.only_if],
            "if_it_fails": step.if_it_fails,
            "turns_on": step.turns_on,
            "turns_off": step.turns_off,
        }
    )


def _check(check: Check) -> Document:
    found = _without_empty(
        {
            "path": check.path,
            "url": check.url,
            "method": _unless(check.method, "GET"),
            "status": check.status,
            "contains": check.contains,
            "header": dict(check.header),
            "use": check.use,
            "with": _plain(check.parameters),
            "within_seconds": _unless(check.within_seconds, CHECK_WITHIN_SECONDS),
            "holds_minutes": check.holds_minutes or None,
        }
    )
    return found if check.json is None else found | {"json": _plain(check.json)}


def _approvals(definition: Definition) -> Document:
    rule = definition.approvals
    different = {
        severity: _rule(one, rule) for severity, one in definition.approvals_by_severity.items() if one != rule
    }
    return _rule(rule, DEFAULT_APPROVALS) | _without_empty({"by_severity": different})


def _rule(rule: Approvals, otherwise: Approvals) -> Document:
    found: Document = {}
    if (rule.all_of, rule.any_of, rule.needed) != (otherwise.all_of, otherwise.any_of, otherwise.needed):
        found = {"any_of": list(rule.any_of)} if rule.any_of else {"all_of": list(rule.all_of)}
        if rule.any_of and rule.needed != 1:
            found["needed"] = rule.needed
    if rule.due_minutes != otherwise.due_minutes:
        found["due_minutes"] = rule.due_minutes
    if rule.expires_minutes != otherwise.expires_minutes:
        found["expires_minutes"] = rule.expires_minutes
    if rule.told_after != otherwise.told_after:
        found["told_after"] = list(rule.told_after)
    if rule.ladder != otherwise.ladder:
        found["ladder"] = [{"minutes": rung.minutes, "roles": list(rung.roles)} for rung in rule.ladder]
    return found


def _trigger(trigger: Trigger) -> str | Document:
    named = {"with" if name == "parameters" else name: value for name, value in vars(trigger).items()}
    said = _without_empty({**named, "with": _plain(trigger.parameters)})
    return trigger.text if said.keys() == {"text"} else said


def _link(link: Link) -> str | Document:
    said = _without_empty(vars(link))
    return link.title if said.keys() == {"title"} else said


def _recovery(recovery: Recovery | None) -> Document | None:
    if recovery is None:
        return None
    reach = {"reach": str(recovery.reach)}  # always said, so that a mapping without another field stays one
    return reach | _without_empty({**vars(recovery), "data_loss": _unless(recovery.data_loss, DataLoss.NEVER)})


def _decision(rule: DecisionRule) -> Document:
    said = {**vars(rule), "choose": _unless(rule.choose, Way.THIS), "no_workaround": rule.no_workaround or None}
    return _without_empty({name: value for name, value in said.items() if name != "line"})


def _stage(stage: Stage) -> Document:
    return {"title": stage.title} | _without_empty(
        {
            "from_minutes": stage.from_minutes or None,
            "until_minutes": stage.until_minutes,
            "checks": [step_document(check) for check in stage.checks],
            "items": _items(stage.items),
        }
    )


def _input(entry: Input) -> Document:
    return {"title": entry.title} | _without_empty(
        {
            "kind": _unless(entry.kind, InputKind.TEXT),
            "required": entry.required or None,
            "default": entry.default,
            "choices": entry.choices,
        }
    )


def _losses(losses: tuple[Loss, ...]) -> list[Document]:
    return [{"name": loss.name, "text": loss.text} for loss in losses]


def _items(items: tuple[ChecklistItem, ...]) -> list[Document]:
    return [_without_empty(vars(item)) for item in items]


def _unless(value: Any, usual: Any) -> Any:
    return None if value == usual else value


def _without_empty(fields: Mapping[str, Any]) -> Document:
    """Return the fields that say something, with tuples as lists and words as plain texts."""
    return {
        name: _plain(value)
        for name, value in fields.items()
        if value is not None and value != "" and value != () and value != [] and value != {}
    }


def _plain(value: Any) -> Any:
    if isinstance(value, str):
        return str(value)
    if isinstance(value, Mapping):
        return {str(name): _plain(child) for name, child in value.items()}
    if isinstance(value, (list, tuple)):
        return [_plain(child) for child in value]
    return value
