"""List the fields of a playbook and of its parts with the editor's labels, and put their values into words."""

from __future__ import annotations

import json
from collections.abc import Callable, Mapping
from dataclasses import dataclass, fields, is_dataclass
from enum import StrEnum
from typing import Any

from apps.playbooks.definition.catalogue import get_installed_catalogue
from apps.playbooks.definition.conditions import Condition
from apps.playbooks.definition.field_names import get_stored_name
from apps.playbooks.definition.guidance import ChecklistItem, DecisionRule, Recovery, Targets, Trigger
from apps.playbooks.definition.labels import ON_FAILURE_LABELS, get_choice_label, get_label
from apps.playbooks.definition.playbook import ActionStep, Approvals, Check, CheckStep, Definition, Step
from apps.playbooks.definition.vocabulary import OnFailure
from rollback_portal.sdk.aliases import match_name

NAME_SCOPES: dict[type, str] = {
    Definition: "playbook", Recovery: "recovery", Trigger: "trigger", DecisionRule: "decision", Targets: "targets",
    Approvals: "approvals", Check: "check", ChecklistItem: "item",
}  # fmt: skip
ROLE_FIELDS = frozenset({"role", "roles", "reviewers", "told_after"})
SLUG_FIELDS = frozenset({"signal", "turns_on", "turns_off"})
PLAYBOOK_FIELDS = frozenset({"if_it_fails", "playbook"})
SCOPE_FIELDS = frozenset({"organisations", "services"})
INLINE_LIST_FIELDS = (
    ROLE_FIELDS | SCOPE_FIELDS | {"only_if", "tags", "wrong", "choices", "default", "ladder", "reverses_migrations"}
)
NameLookup = Callable[[str, str], str]  # takes one of SCOPE_FIELDS or PLAYBOOK_FIELDS, and a slug in that field


@dataclass(frozen=True)
class Field:
    """A labelled value. `text` is the value in words, or None for a group or a list, which is compared part by part."""

    label: str
    value: Any
    text: str | None


@dataclass(frozen=True)
class Describer:
    """Describes the parts of one definition. A `path` has field names but no indexes, as in `checklists.items`."""

    definition: Definition
    role_names: Mapping[str, str]
    get_name: NameLookup

    def list_fields(self, path: str, group: Any) -> dict[str, Field]:
        """Return all fields of a dataclass by stored name. A step's check and parameters count as its fields."""
        values = _get_content(group)
        leading: dict[str, Field] = {}
        replaced: set[str] = set()
        if isinstance(group, Definition):
            replaced = {"approvals_by_severity"}  # compared by the rule that applies to each severity
        elif isinstance(group, CheckStep):
            leading, replaced = self.list_fields(f"{path}.check", group.check), {"check"}
        elif isinstance(group, ActionStep):
            leading, replaced = list_provider_fields(group), {"role", "action", "parameters"}
        elif isinstance(group, Check):
            leading, replaced = list_provider_fields(group), {"role", "name", "parameters"}
            values |= {"method": "" if group.use else group.method, "holds_minutes": group.stable_minutes or None}
        elif isinstance(group, Trigger):
            leading, replaced = list_provider_fields(group), {"use", "parameters"}
        elif isinstance(group, Approvals):
            approvers = Approvals(group.all_of, group.any_of, group.needed)
            leading = {"approvers": Field("Approvers", approvers, format_approvers(group, self.role_names))}
            replaced = {"all_of", "any_of", "needed"}
        return leading | {name: self._build_field(path, name, values[name]) for name in values if name not in replaced}

    def describe(self, path: str, group: Any, omit: tuple[str, ...] = ()) -> str:
        """Return a line for each field of a dataclass that is set, other than those in `omit`."""
        lines = []
        for name, field in self.list_fields(path, group).items():
            is_unticked = field.value is False and not name.startswith("with.")
            if name in omit or is_unticked:
                continue
            text = self._format_value(f"{path}.{name}", field.value) if field.text is None else field.text
            if text:
                lines.append(f"{field.label}: {text}")
        return "\n".join(lines)

    def _build_field(self, parent_path: str, name: str, value: Any) -> Field:
        path = f"{parent_path}.{name}".lstrip(".")
        has_parts = is_dataclass(value) or (isinstance(value, tuple) and name not in INLINE_LIST_FIELDS)
        return Field(get_label(path).title, value, None if has_parts else self._format_value(path, value))

    def _format_value(self, path: str, value: Any) -> str:
        name = path.rpartition(".")[2]
        if name in SCOPE_FIELDS:
            return ", ".join(self.get_name(name, slug) for slug in value) or "All"
        if value is None or value == "" or (name == "header" and not value):
            return ""
        if isinstance(value, tuple):
            separator = "\nand " if name == "only_if" else ", " if name in INLINE_LIST_FIELDS else "\n"
            return separator.join(self._format_value(path, entry) for entry in value)
        if isinstance(value, Condition):
            return value.describe()
        if is_dataclass(value):
            title = getattr(value, "text", "") or getattr(value, "name", "")
            details = self.describe(path, value, omit=("id", "name", "text")).replace("\n", "; ")
            return f"{title} ({details})".lstrip() if details else title
        if isinstance(value, OnFailure):
            return ON_FAILURE_LABELS[value]
        if name in ROLE_FIELDS:
            return self.role_names.get(value) or format_slug(value)
        if name in PLAYBOOK_FIELDS:
            return self.get_name(name, value)
        if isinstance(value, StrEnum) or name == "when":
            return get_choice_label(value)
        return format_slug(value) if name in SLUG_FIELDS else format_literal(value)


def format_slug(slug: str) -> str:
    return slug.replace("-", " ").replace("_", " ").capitalize()


def list_provider_fields(caller: ActionStep | Check | Trigger) -> dict[str, Field]:
    """Return the action or check that `caller` uses and its parameters, under the titles that providers give them."""
    catalogue = get_installed_catalogue()
    if isinstance(caller, ActionStep):
        label, offers = "Action", [(o.action.title, o.action.parameters) for o in catalogue.get_actions(caller.use)]
    else:
        label, offers = "Check", [(o.check.title, o.check.list_parameters()) for o in catalogue.get_checks(caller.use)]
    role, _, operation = caller.use.partition(".")
    title = offers[0][0] if offers else format_slug(operation)
    provider_fields = {"use": Field(label, caller.use, f"{title} ({role})" if caller.use else "")}
    titles = {parameter.name: parameter.title for _, parameters in reversed(offers) for parameter in parameters}
    for name, value in caller.parameters.items():
        label = titles.get(match_name(name, titles)) or format_slug(name)
        provider_fields[f"with.{name}"] = Field(label, value, format_literal(value))
    return provider_fields


def format_literal(value: object, *, is_nested: bool = False) -> str:
    if isinstance(value, bool):
        return "Yes" if value else "No"
    if isinstance(value, Mapping):
        text = ", ".join(f"{name}: {format_literal(child, is_nested=True)}" for name, child in value.items())
    elif isinstance(value, list | tuple):
        text = ", ".join(format_literal(child, is_nested=True) for child in value)
    else:
        return "empty" if value in (None, "") else str(value)
    return f"({text})" if text and is_nested else text or "empty"


def format_approvers(rule: Approvals, role_names: Mapping[str, str]) -> str:
    """Format a rule's approvers: `Founder and Technical Lead`, `2 of CTO, Founder, Owner` or `No approval required`."""
    if rule.needs_no_approval:
        return "No approval required"
    roles = [role_names.get(slug) or format_slug(slug) for slug in rule.roles]
    if rule.all_of:
        return " and ".join(roles)
    return " or ".join(roles) if rule.needed == 1 else f"{rule.needed} of {', '.join(roles)}"


def to_comparable(value: object) -> str:
    """Serialize any part of a definition. Like the content hash, and unlike `==`, this tells 1 from 1.0 and True."""
    return json.dumps(value, default=_get_content, sort_keys=True, ensure_ascii=False)


def _get_content(group: Any) -> dict[str, Any]:
    if isinstance(group, Mapping):
        return dict(group)
    scope = "step" if isinstance(group, Step) else NAME_SCOPES.get(type(group), "")
    return {get_stored_name(field.name, scope): getattr(group, field.name) for field in fields(group) if field.compare}
