"""Parse the approval rules of a playbook and of individual steps."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from typing import NamedTuple

from apps.approvals.rules import normalise_severity
from apps.playbooks.definition.labelled_text import format_message, quote_field
from apps.playbooks.definition.playbook import DEFAULT_APPROVALS, SEVERITIES, Approvals, EscalationLevel
from apps.playbooks.file_format.fields import FieldReader, ParseContext
from apps.playbooks.yaml_text.nodes import Node

MAX_WAIT_MINUTES = 7 * 24 * 60


class PlaybookRules(NamedTuple):
    default: Approvals
    by_severity: dict[str, Approvals]


def parse_playbook_rules(fields: FieldReader) -> PlaybookRules:
    """Return the playbook's rule and its per-severity overrides. A safe default applies if the field is absent."""
    node = fields.get("approvals")
    if node is None:
        return PlaybookRules(DEFAULT_APPROVALS, {})
    rule_fields = FieldReader(node, fields.context, "“approvals”")
    rule = _parse_rule(rule_fields, DEFAULT_APPROVALS)
    by_severity = _parse_severity_overrides(rule_fields, rule)
    rule_fields.finish()
    return PlaybookRules(rule, by_severity)


def parse_step_rule(fields: FieldReader) -> Approvals | None:
    """Return the approval rule for one step, or None if it needs no further approval."""
    node = fields.get("approvals")
    if node is None:
        return None
    rule_fields = FieldReader(node, fields.context, "Step “approvals”")
    rule = _parse_rule(rule_fields, Approvals())
    rule_fields.finish()
    if rule_fields.is_mapping and rule.needs_no_approval:
        fields.context.report(node, "Step “approvals” must list at least one role in “all_of” or “any_of”.")
    return rule


def _parse_rule(fields: FieldReader, defaults: Approvals) -> Approvals:
    """Parse an approval rule, taking unset values from `defaults`.

    A rule requires either one approver for every entry in `all_of`, or `needed` approvers from the roles in `any_of`.
    """
    all_of = fields.read_slugs("all_of")
    any_of = fields.read_slugs("any_of")
    needed = fields.read_integer("needed", minimum=1, maximum=20)
    _validate_approvers(fields, any_of, needed)

    rule = replace(
        defaults,
        due_minutes=fields.read_integer("due_minutes", 1, MAX_WAIT_MINUTES) or defaults.due_minutes,
        expires_minutes=fields.read_integer("expires_minutes", 1, MAX_WAIT_MINUTES) or defaults.expires_minutes,
        notify_afterwards=fields.read_slugs("notify_afterwards") or defaults.notify_afterwards,
        escalation_policy=_parse_escalation_policy(fields) or defaults.escalation_policy,
    )
    if "all_of" in fields.nodes or "any_of" in fields.nodes:  # otherwise, the approvers are inherited from `defaults`
        rule = replace(rule, all_of=all_of, any_of=any_of, needed=needed or 1)
    return rule


def _validate_approvers(fields: FieldReader, any_of: Sequence[str], needed: int | None) -> None:
    """Report invalid combinations of an approval rule's `all_of`, `any_of` and `needed` fields."""
    has_all_of = "all_of" in fields.nodes
    has_any_of = "any_of" in fields.nodes
    if has_all_of and fields.nodes["all_of"].value is None:
        fields.context.report(fields.nodes["all_of"], "“all_of” has no value. To require no approval, use all_of: [].")
    if has_all_of and has_any_of:
        fields.context.report(fields.node, "Specify either “all_of” or “any_of”, not both.")
    if needed is not None and not has_any_of:
        fields.context.report(fields.node, "“needed” can only be used with “any_of”.")
    if has_any_of and not any_of:
        fields.context.report(
            fields.node, "“any_of” must list at least one role. To require no approval, use all_of: []."
        )


def _parse_escalation_policy(fields: FieldReader) -> tuple[EscalationLevel, ...]:
    levels = [_parse_escalation_level(node, fields.context) for node in fields.read_list("escalation_policy")]
    return tuple(sorted(levels, key=lambda level: level.minutes))


def _parse_escalation_level(node: Node, context: ParseContext) -> EscalationLevel:
    fields = FieldReader(node, context, "An escalation level")
    level = EscalationLevel(
        minutes=fields.read_integer("minutes", 1, MAX_WAIT_MINUTES) or 0, roles=fields.read_slugs("roles")
    )
    fields.finish()
    if fields.is_mapping and not (level.minutes and level.roles):
        context.report(
            node,
            format_message(
                "Each escalation level in {} requires {} and {}.",
                quote_field("escalation_policy", "approvals.escalation_policy"),
                quote_field("minutes", "ladder.minutes"),
                quote_field("roles"),
            ),
        )
    return level


def _parse_severity_overrides(fields: FieldReader, default_rule: Approvals) -> dict[str, Approvals]:
    """Return the rules under `by_severity` that differ from `default_rule`, by severity code."""
    node = fields.get("by_severity")
    if node is None:
        return {}
    severity_fields = FieldReader(node, fields.context, "“by_severity”")
    # Rewrite keys such as "p-1" to "P1". If both are present, leave them, so that "p-1" is reported as unknown below.
    nodes_by_code = {normalise_severity(name) or name: rule_node for name, rule_node in severity_fields.nodes.items()}
    has_collision = len(nodes_by_code) != len(severity_fields.nodes)
    if not has_collision:
        severity_fields.nodes = nodes_by_code

    overrides: dict[str, Approvals] = {}
    for severity in SEVERITIES:
        rule_node = severity_fields.get(severity)
        if rule_node is not None:
            rule_fields = FieldReader(rule_node, fields.context, f"The rule for {severity}")
            override = _parse_rule(rule_fields, default_rule)
            rule_fields.finish()
            if override != default_rule:
                overrides[severity] = override
    severity_fields.finish()  # reports the keys that were not read
    return overrides
