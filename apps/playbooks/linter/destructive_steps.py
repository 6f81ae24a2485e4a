"""Rules about steps that destroy something: agreed to, copied before, looked at afterwards, never the first choice."""

from __future__ import annotations

import re
from collections.abc import Iterator

from apps.playbooks.definition.approval_rule import is_restore
from apps.playbooks.definition.catalogue import Catalogue
from apps.playbooks.definition.playbook import ActionStep, CheckStep, Definition, HumanStep, Step
from apps.playbooks.definition.vocabulary import Kind
from apps.playbooks.linter.approvals import free_severities
from apps.playbooks.linter.findings import Finding, warning
from rollback_portal.sdk.contract import Risk
from rollback_portal.sdk.declarations import Reversibility

SAVES = re.compile(
    r"back[ _-]?up|snapshot|safety|cop(?:y|ies)|restore[ _]point|export|dump|keep|preserve", re.IGNORECASE
)
DATA = re.compile(r"\b(?:databases?|backups?|snapshots?|tables?|rows?|data|migrations?)\b", re.IGNORECASE)
FORCED = re.compile(r"\bpush\s+(?:[\w./-]+\s+){0,5}(?:--force(?!-with)|-f\b)|\breset\s+--hard\b")
PROMOTED = re.compile(r"\bpromote to production\b|\bvercel promote\b", re.IGNORECASE)


def destroys(step: Step, catalogue: Catalogue) -> bool:
    """Say whether a step can delete or overwrite something for good."""
    if isinstance(step, HumanStep):
        return step.risk is Risk.DESTRUCTIVE
    return isinstance(step, ActionStep) and any(
        offer.action.risk is Risk.DESTRUCTIVE for offer in catalogue.offers(step.use)
    )


def restores(step: Step, catalogue: Catalogue) -> bool:
    """Say whether a step puts other data in the place of what people wrote."""
    if isinstance(step, HumanStep) and step.restores:
        return True
    if not destroys(step, catalogue):
        return False
    if isinstance(step, ActionStep):
        return is_restore(step.role, step.action, Risk.DESTRUCTIVE)
    return bool(DATA.search(f"{step.name} {getattr(step, 'instructions', '')}"))


def destruction_is_agreed_to(definition: Definition, catalogue: Catalogue) -> Iterator[Finding]:
    """However urgent it is, somebody agrees before something is deleted or overwritten for good."""
    free = free_severities(definition)
    for at, step in enumerate(definition.steps):
        if free and step.approvals is None and destroys(step, catalogue):
            when = "" if len(free) == 4 else f"At {', '.join(free)} "
            message = f"{when}{'N' if not when else 'n'}obody has to approve, but step {at + 1} cannot be undone."
            advice = "Name who must approve under the step's own approvals, or for that severity."
            yield warning("destroys_unasked", f"steps[{at}]", message, advice)


def data_is_saved_before_it_is_replaced(definition: Definition, catalogue: Catalogue) -> Iterator[Finding]:
    """What nothing brings back is copied first. Providers with an airlock do that themselves, or say why not."""
    for at, step in enumerate(definition.steps):
        if _needs_a_copy(step, catalogue):
            message = f"Nothing is saved before step {at + 1}, which cannot be undone."
            yield warning("no_safety_copy", f"steps[{at}]", message, "Add a step before it that makes a copy.")
        if _saves(step):
            return


def _needs_a_copy(step: Step, catalogue: Catalogue) -> bool:
    if not isinstance(step, ActionStep):
        return restores(step, catalogue)
    offers = [offer for offer in catalogue.offers(step.use) if offer.action.risk is Risk.DESTRUCTIVE]
    bare = restores(step, catalogue) and not all(offer.tells_loss for offer in offers)
    return bare or any(offer.action.reversibility is Reversibility.NEVER for offer in offers)


def _saves(step: Step) -> bool:
    if isinstance(step, ActionStep):
        return bool(SAVES.search(step.action))
    return isinstance(step, HumanStep) and bool(SAVES.search(f"{step.name} {step.instructions}"))


def the_way_back_is_proven(definition: Definition, catalogue: Catalogue) -> Iterator[Finding]:
    """After traffic has been moved or data replaced, something asks whether the service works."""
    last_proof = max((at for at, step in enumerate(definition.steps) if _proves(step)), default=-1)
    for at, step in enumerate(definition.steps):
        moves = isinstance(step, ActionStep) and (
            step.use == "hosting.rollback" or any(one.action.serves_traffic for one in catalogue.offers(step.use))
        )
        if (moves or restores(step, catalogue)) and last_proof <= at:
            message = f"Nothing checks the service after step {at + 1}."
            yield warning("not_verified", f"steps[{at}]", message, "Add a check step behind it.")


def _proves(step: Step) -> bool:
    return isinstance(step, CheckStep) or (isinstance(step, HumanStep) and step.evidence)


def history_is_not_rewritten(definition: Definition, catalogue: Catalogue) -> Iterator[Finding]:
    """Commits are taken back by a revert, which keeps them; force is for where that was tried or ruled out."""
    reverts = any(isinstance(step, ActionStep) and "revert" in step.action for step in definition.steps)
    for at, step in enumerate(definition.steps):
        by_action = isinstance(step, ActionStep) and step.use == "code.reset_branch" and not (reverts or step.only_if)
        by_hand = isinstance(step, HumanStep) and FORCED.search(step.instructions)
        if by_action or by_hand:
            message = f"Step {at + 1} rewrites the branch by force and drops its newer commits."
            advice = "A revert (code.revert_pull_request) takes the change back and keeps what others pushed."
            yield warning("forced_push", f"steps[{at}]", message, advice)


def going_back_is_a_rollback(definition: Definition, catalogue: Catalogue) -> Iterator[Finding]:
    """The way back uses the host's rollback; a promotion may build anew and takes the pin off production."""
    if definition.kind is not Kind.ROLLBACK:
        return
    for at, step in enumerate(definition.steps):
        by_action = isinstance(step, ActionStep) and step.use == "hosting.promote"
        by_hand = isinstance(step, HumanStep) and PROMOTED.search(f"{step.name} {step.instructions}")
        if by_action or by_hand:
            message = f"Step {at + 1} promotes a deployment where a rollback is meant."
            advice = (
                "Use hosting.rollback: it brings the old build back as it was, and new releases wait until you go on."
            )
            yield warning("promoted_back", f"steps[{at}]", message, advice)
