"""Lint rules for destructive steps: they need approval, a prior backup and verification, and are a last resort."""

from __future__ import annotations

import re
from collections.abc import Iterator

from apps.playbooks.definition.approval_rule import is_restore
from apps.playbooks.definition.catalogue import Catalogue
from apps.playbooks.definition.labelled_text import format_message, name_operation
from apps.playbooks.definition.playbook import SEVERITIES, ActionStep, CheckStep, Definition, HumanStep, Step
from apps.playbooks.definition.vocabulary import PlaybookKind
from apps.playbooks.linter.approvals import get_unapproved_severities
from apps.playbooks.linter.findings import Finding, warning
from rollback_portal.sdk.contract import Risk
from rollback_portal.sdk.declarations import Reversibility

BACKUP_RE = re.compile(
    r"back[ _-]?up|snapshot|safety|cop(?:y|ies)|restore[ _]point|export|dump|keep|preserve", re.IGNORECASE
)
DATA_RE = re.compile(r"\b(?:databases?|backups?|snapshots?|tables?|rows?|data|migrations?)\b", re.IGNORECASE)
FORCE_PUSH_RE = re.compile(r"\bpush\s+(?:[\w./-]+\s+){0,5}(?:--force(?!-with)|-f\b)|\breset\s+--hard\b")
PROMOTE_RE = re.compile(r"\bpromote to production\b|\bvercel promote\b", re.IGNORECASE)


def is_destructive(step: Step, catalogue: Catalogue) -> bool:
    """Return True if the step can permanently delete or overwrite something."""
    if isinstance(step, HumanStep):
        return step.risk is Risk.DESTRUCTIVE
    return isinstance(step, ActionStep) and any(
        provider_action.action.risk is Risk.DESTRUCTIVE for provider_action in catalogue.get_actions(step.use)
    )


def is_data_restore(step: Step, catalogue: Catalogue) -> bool:
    """Return True if the step replaces user data."""
    if isinstance(step, HumanStep) and step.restores_database:
        return True
    if not is_destructive(step, catalogue):
        return False
    if isinstance(step, ActionStep):
        return is_restore(step.role, step.action, Risk.DESTRUCTIVE)
    # Other destructive steps count if their text mentions data, such as a database or a backup.
    instructions = getattr(step, "instructions", "")
    return bool(DATA_RE.search(f"{step.name} {instructions}"))


def check_destructive_steps_approved(definition: Definition, catalogue: Catalogue) -> Iterator[Finding]:
    """Warn if a destructive step can run without approval at any severity."""
    unapproved_severities = get_unapproved_severities(definition)
    if not unapproved_severities:
        return
    is_never_approved = len(unapproved_severities) == len(SEVERITIES)
    scope = "" if is_never_approved else f" at {', '.join(unapproved_severities)}"
    for index, step in enumerate(definition.steps):
        if step.approvals is None and is_destructive(step, catalogue):
            message = f"Step {index + 1} is irreversible but requires no approval{scope}."
            advice = "Add approvals to this step, or require approval for that severity."
            yield warning("destroys_unasked", f"steps[{index}]", message, advice, subject=[*unapproved_severities])


def check_backup_before_overwrite(definition: Definition, catalogue: Catalogue) -> Iterator[Finding]:
    """Warn if no backup precedes an irreversible step. Restores that preview their data loss are exempt."""
    for index, step in enumerate(definition.steps):
        if _needs_backup(step, catalogue):
            message = f"Step {index + 1} is irreversible, and no backup is taken before it."
            yield warning("no_safety_copy", f"steps[{index}]", message, "Add a backup step before this step.")
        if _is_backup_step(step):
            return  # this backup covers all later steps


def _needs_backup(step: Step, catalogue: Catalogue) -> bool:
    """Return True if the step can never be undone, or restores data without a preview of the data loss."""
    if not isinstance(step, ActionStep):
        return is_data_restore(step, catalogue)
    # Any provider that implements the action may run it, so assume the worst case among them.
    variants = catalogue.get_actions(step.use)
    destructive = [variant for variant in variants if variant.action.risk is Risk.DESTRUCTIVE]
    may_lack_loss_preview = any(not variant.reports_loss for variant in destructive)
    if is_data_restore(step, catalogue) and may_lack_loss_preview:
        return True
    return any(variant.action.reversibility is Reversibility.NEVER for variant in destructive)


def _is_backup_step(step: Step) -> bool:
    if isinstance(step, ActionStep):
        return bool(BACKUP_RE.search(step.action))
    return isinstance(step, HumanStep) and bool(BACKUP_RE.search(f"{step.name} {step.instructions}"))


def check_rollback_verified(definition: Definition, catalogue: Catalogue) -> Iterator[Finding]:
    """Warn if no verification follows a step that moves traffic or restores data."""
    verification_indexes = [index for index, step in enumerate(definition.steps) if _is_verification_step(step)]
    last_verification = max(verification_indexes, default=-1)
    for index, step in enumerate(definition.steps):
        needs_verification = _moves_traffic(step, catalogue) or is_data_restore(step, catalogue)
        if needs_verification and last_verification <= index:
            message = f"No check verifies the service after step {index + 1}."
            yield warning("not_verified", f"steps[{index}]", message, "Add a check after this step.")


def _moves_traffic(step: Step, catalogue: Catalogue) -> bool:
    if not isinstance(step, ActionStep):
        return False
    if step.use == "hosting.rollback":
        return True
    return any(provider_action.action.serves_traffic for provider_action in catalogue.get_actions(step.use))


def _is_verification_step(step: Step) -> bool:
    return isinstance(step, CheckStep) or (isinstance(step, HumanStep) and step.evidence)


def check_no_force_push(definition: Definition, catalogue: Catalogue) -> Iterator[Finding]:
    """Warn about force pushes, which drop commits where a revert would be sufficient."""
    has_revert = any(isinstance(step, ActionStep) and "revert" in step.action for step in definition.steps)
    for index, step in enumerate(definition.steps):
        is_reset = isinstance(step, ActionStep) and step.use == "code.reset_branch"
        if is_reset and (has_revert or step.only_if):
            continue  # the reset is only one option: the playbook can also revert, or can skip this step
        is_manual_force_push = isinstance(step, HumanStep) and FORCE_PUSH_RE.search(step.instructions)
        if is_reset or is_manual_force_push:
            message = f"Step {index + 1} force-pushes the branch, which discards its newer commits."
            advice = format_message(
                "Use {} to undo the change without losing later commits.",
                name_operation("code.revert_pull_request", catalogue),
            )
            yield warning("forced_push", f"steps[{index}]", message, advice)


def check_no_promote_in_rollback(definition: Definition, catalogue: Catalogue) -> Iterator[Finding]:
    """Warn if a rollback playbook promotes an old deployment instead of using the provider's rollback.

    Promotion may rebuild the deployment, and it lets new releases go live again.
    """
    if definition.kind is not PlaybookKind.ROLLBACK:
        return
    for index, step in enumerate(definition.steps):
        is_automated = isinstance(step, ActionStep) and step.use == "hosting.promote"
        manual_match = isinstance(step, HumanStep) and PROMOTE_RE.search(f"{step.name} {step.instructions}")
        if is_automated or manual_match:
            message = f"Step {index + 1} promotes a deployment instead of rolling back."
            advice = format_message(
                "Use {} instead. It restores the previous build unchanged and blocks releases until you roll forward.",
                name_operation("hosting.rollback", catalogue),
            )
            yield warning("promoted_back", f"steps[{index}]", message, advice)
