"""Lint rules for approvals: the roles that a playbook names must exist and have enough holders."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace

from apps.accounts.permission_codes import APPROVE, PERMISSION_LABELS
from apps.approvals.rules import PRODUCTION, EnvironmentScope, Situation, expand_slots, find_unfillable_slots
from apps.playbooks.definition.approval_rule import build_rule, get_playbook_impacts, has_default_approvers
from apps.playbooks.definition.catalogue import Catalogue
from apps.playbooks.definition.labelled_text import LabelledText, format_message, name_field, name_role
from apps.playbooks.definition.playbook import SEVERITIES, Approvals, ChecklistItem, Definition
from apps.playbooks.linter.findings import STEP_PATH_RE, Finding, warning
from rollback_portal.text import join_names

ANY_PRODUCTION_SCOPE = EnvironmentScope("", "", PRODUCTION)
PROPOSER_ROLE = "incident-commander"  # usually the requester, who cannot approve their own request
# These warnings depend on the organisation's users and roles, so they can appear without any edit to the playbook.
STAFFING_CODES = frozenset({"unknown_role", "nobody_holds", "only_the_requester", "may_not_approve", "same_reviewer"})
RoleHolders = Mapping[str, frozenset[str]]


def iter_approval_rules(definition: Definition) -> Iterator[tuple[str, Approvals]]:
    """Yield the path and rule of every approval requirement: the default, per severity and per step."""
    yield "approvals", definition.approvals
    for severity, rule in definition.approvals_by_severity.items():
        yield f"approvals.by_severity.{severity}", rule
    for index, step in enumerate(definition.steps):
        if step.approvals:
            yield f"steps[{index}].approvals", step.approvals


def _iter_named_rules(definition: Definition, catalogue: Catalogue) -> Iterator[tuple[str, Approvals]]:
    """Like `iter_approval_rules`, but without default approvers that stand for any approver."""
    accepts_any_approver = has_default_approvers(definition) and not catalogue.context.has_legacy_approval_defaults
    for path, rule in iter_approval_rules(definition):
        if path != "approvals" or not accepts_any_approver:
            yield path, rule


def iter_checklist_items(definition: Definition) -> Iterator[tuple[str, ChecklistItem]]:
    """Yield the path and item of every checklist and verification item."""
    for index, checklist in enumerate(definition.checklists):
        for item_index, item in enumerate(checklist.items):
            yield f"checklists[{index}].items[{item_index}]", item
    for index, stage in enumerate(definition.verification):
        for item_index, item in enumerate(stage.items):
            yield f"verification[{index}].items[{item_index}]", item


def _iter_role_references(definition: Definition) -> Iterator[tuple[str, str, str]]:
    """Yield `(path, role, field)` for every role that the playbook names."""
    for path, rule in iter_approval_rules(definition):
        for role in rule.roles:
            yield path, role, "approvals"
        for role in rule.notify_afterwards:
            yield path, role, "approvals.notify_afterwards"
        for level in rule.escalation_policy:
            for role in level.roles:
                yield path, role, "approvals.escalation_policy"
    for role in definition.reviewers:
        yield "reviewers", role, "reviewers"
    for path, item in iter_checklist_items(definition):
        if item.role:
            yield path, item.role, "items"
    for index, contact in enumerate(definition.contacts):
        if contact.role:
            yield f"contacts[{index}]", contact.role, "contacts"


def check_approval_required(definition: Definition, catalogue: Catalogue) -> Iterator[Finding]:
    """Warn if the playbook needs no approval, or a severity skips approval without notifying anyone."""
    if definition.approvals.needs_no_approval:
        message = "This playbook starts without approval."
        yield warning(
            "nobody_agrees",
            "approvals",
            message,
            format_message("Add roles under {}, unless this is intentional.", name_field("approvals")),
        )
        return
    unapproved_severities = [
        severity
        for severity, rule in definition.approvals_by_severity.items()
        if rule.needs_no_approval and not rule.notify_afterwards
    ]
    if unapproved_severities:
        message = f"At {', '.join(unapproved_severities)}, this playbook starts without approval or notification."
        yield warning(
            "nobody_agrees",
            f"approvals.by_severity.{unapproved_severities[0]}",
            message,
            format_message("Add the roles to notify under {}.", name_field("approvals.notify_afterwards")),
            subject=[*unapproved_severities],
        )


def check_roles_exist(definition: Definition, catalogue: Catalogue) -> Iterator[Finding]:
    """Warn about unknown roles; a typo would leave no one to ask."""
    if not catalogue.people_roles:
        return
    reported: set[str] = set()
    for path, role, field in _iter_role_references(definition):
        if role not in catalogue.people_roles and role not in reported:
            reported.add(role)
            message = format_message("Unknown role “{}” in {}.", role, name_field(field))
            yield warning(
                "unknown_role",
                path,
                message,
                LabelledText("Correct the role slug or create the role.", "Select another role, or create it."),
                subject=[role],
            )


def check_approver_slots_fillable(definition: Definition, catalogue: Catalogue) -> Iterator[Finding]:
    """Warn if there are too few approvers, including when the incident commander is the requester."""
    holders = catalogue.context.holders
    if holders is None:
        return
    reported: set[str] = set()
    for path, rule in _iter_named_rules(definition, catalogue):
        for finding in _iter_approver_shortages(path, rule, holders, catalogue):
            if finding.message not in reported:
                reported.add(finding.message)
                yield finding


def _iter_approver_shortages(
    path: str, rule: Approvals, holders: RoleHolders, catalogue: Catalogue
) -> Iterator[Finding]:
    """Warn about each required vote that cannot be cast by a different user than the others."""
    known_roles = [[role for role in roles if role in holders] for roles in _list_roles_per_vote(rule)]
    roles_per_vote = [roles for roles in known_roles if roles]  # unknown roles are reported by check_roles_exist
    candidates = [_get_role_holders(holders, roles) for roles in roles_per_vote]
    unfilled_indexes = find_unfillable_slots(candidates)
    for index in unfilled_indexes:
        roles = roles_per_vote[index]
        message = format_message("Not enough eligible approvers have the role {}.", _format_roles(roles, catalogue))
        yield warning("nobody_holds", path, message, "Assign the role to an active user.", subject=["approvers", roles])
    # A requester cannot approve their own request.
    if not unfilled_indexes and all(known_roles) and _needs_requesters_own_vote(holders, candidates):
        message = "If the incident commander is the requester, there are not enough eligible approvers."
        advice = "Allow another role to approve, or assign the role to another user."
        yield warning("only_the_requester", path, message, advice)


def _format_roles(roles: Sequence[str], catalogue: Catalogue) -> str:
    return format_message(join_names(["“{}”"] * len(roles), "or"), *(name_role(role, catalogue) for role in roles))


def check_approver_permissions(definition: Definition, catalogue: Catalogue) -> Iterator[Finding]:
    """Warn if a required approver role lacks the permission needed in production, such as for a restore."""
    role_permissions = catalogue.context.permissions_by_role
    if role_permissions is None:
        return
    for path, rule in _iter_named_rules(definition, catalogue):
        permission = _get_required_permission(definition, path, catalogue)
        unauthorised_roles = {role for role, granted in role_permissions.items() if permission not in granted}
        # A vote is blocked if every role that may cast it lacks the permission.
        roles_per_vote = _list_roles_per_vote(rule)
        blocked_votes = [roles for roles in roles_per_vote if roles and unauthorised_roles.issuperset(roles)]
        for index, roles in enumerate(blocked_votes):
            if roles in blocked_votes[:index]:  # a role can be asked for several votes
                continue
            message = format_message(
                "Required approver {} lacks permission to {}, so this playbook cannot run in production.",
                _format_roles(roles, catalogue),
                PERMISSION_LABELS[permission],
            )
            advice = "Use a role that has this permission, or grant it to this role."
            yield warning("may_not_approve", path, message, advice, subject=[roles, permission])


def _list_roles_per_vote(rule: Approvals) -> list[list[str]]:
    """Return, for each vote that the rule requires, the roles that may cast it."""
    unnamed_rule = build_rule(rule, name="")
    return expand_slots(unnamed_rule.required_approvers)


def _get_required_permission(definition: Definition, rule_path: str, catalogue: Catalogue) -> str:
    """Return the permission that approvers need in production, which is higher for a restore or destructive step."""
    covered_definition = definition
    if step_match := STEP_PATH_RE.match(rule_path):  # a rule such as "steps[2].approvals" covers only that step
        step_index = int(step_match[1])
        covered_definition = replace(definition, steps=(definition.steps[step_index],))
    impacts = get_playbook_impacts(covered_definition, catalogue)
    # Describe a hypothetical run, so that the linter uses the same logic as a real approval request.
    production_run = Situation("rollback.start", scopes=(ANY_PRODUCTION_SCOPE,), impacts=impacts)
    return production_run.elevated_permission or APPROVE


def _get_role_holders(holders: RoleHolders, roles: Sequence[str]) -> list[str]:
    return sorted({person for role in roles for person in holders.get(role, ())})


def _needs_requesters_own_vote(holders: RoleHolders, candidates: Sequence[Sequence[str]]) -> bool:
    """Return True if, whichever incident commander makes the request, too few other users can approve it.

    `candidates` lists the eligible users for each required vote. Each user can cast only one.
    """
    commanders = holders.get(PROPOSER_ROLE, frozenset())
    if not commanders or not candidates:
        return False
    for requester in commanders:
        other_candidates = [[person for person in voters if person != requester] for voters in candidates]
        missing_votes = find_unfillable_slots(other_candidates)
        if not missing_votes:
            return False
    return True


def check_notified_roles_have_holders(definition: Definition, catalogue: Catalogue) -> Iterator[Finding]:
    """Warn if no one holds the roles of an escalation level or the roles notified afterwards."""
    holders = catalogue.context.holders
    if holders is None:
        return
    for path, rule in iter_approval_rules(definition):
        for escalation_level in rule.escalation_policy:
            yield from _check_recipients(path, holders, catalogue, escalation_level.roles, escalation_level.minutes)
        yield from _check_recipients(path, holders, catalogue, rule.notify_afterwards, escalation_minutes=None)


def _check_recipients(
    path: str, holders: RoleHolders, catalogue: Catalogue, roles: Sequence[str], escalation_minutes: int | None
) -> Iterator[Finding]:
    """Warn if no user holds any of `roles`. Unknown roles are left to `check_roles_exist`."""
    known_roles = [role for role in roles if role in holders]
    if not known_roles or _get_role_holders(holders, known_roles):
        return
    field = (
        name_field("approvals.notify_afterwards")
        if escalation_minutes is None
        else f"the escalation level at {escalation_minutes} min"
    )
    message = format_message("No user has the role {} used in {}.", _format_roles(known_roles, catalogue), field)
    advice = "Assign the role to a user."
    yield warning("nobody_holds", path, message, advice, subject=["recipients", known_roles, escalation_minutes])


def check_reviewers_distinct(definition: Definition, catalogue: Catalogue) -> Iterator[Finding]:
    """Warn unless each reviewer role can be filled by a different person."""
    holders = catalogue.context.holders
    if holders is None:
        return
    roles = [role for role in definition.reviewers if role in holders]
    if not roles:
        return
    candidates = [_get_role_holders(holders, [role]) for role in roles]
    vacant_roles = [role for role in roles if not holders[role]]
    if vacant_roles:
        message = format_message("No user has the reviewer role {}.", _format_roles(vacant_roles, catalogue))
        yield warning("nobody_holds", "reviewers", message, "Assign the role to a user.", subject=vacant_roles)
    elif find_unfillable_slots(candidates):
        message = f"The {len(roles)} reviewer roles cannot be filled by {len(roles)} different users."
        yield warning(
            "same_reviewer", "reviewers", message, "Use a role that is held by a different user.", subject=[*roles]
        )


def check_escalation_before_expiry(definition: Definition, catalogue: Catalogue) -> Iterator[Finding]:
    """Warn if an approval request expires before approvals are due or before its last escalation level."""
    for path, rule in iter_approval_rules(definition):
        escalation_levels = rule.escalation_policy
        if rule.due_minutes is not None and rule.due_minutes >= rule.expires_minutes:
            due, expiry = rule.due_minutes, rule.expires_minutes
            message = f"Approvals are due after {due} min, but the request expires after {expiry} min."
            yield warning(
                "due_after_expiry",
                path,
                message,
                format_message("Set {} higher than {}.", name_field("expires_minutes"), name_field("due_minutes")),
            )
        elif escalation_levels and escalation_levels[-1].minutes >= rule.expires_minutes:
            last_level = escalation_levels[-1]
            message = (
                f"The last escalation level starts after {last_level.minutes} min, "
                f"but the request expires after {rule.expires_minutes} min."
            )
            yield warning(
                "due_after_expiry",
                f"{path}.ladder",
                message,
                format_message("Increase {}, or escalate earlier.", name_field("expires_minutes")),
                subject=[rule.expires_minutes],
            )


def get_unapproved_severities(definition: Definition) -> tuple[str, ...]:
    """Return the severities at which the playbook starts without approval."""
    return tuple(severity for severity in SEVERITIES if definition.approvals_for(severity).needs_no_approval)
