"""Rules about single steps and their order."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator
from typing import Any

from apps.playbooks.definition.catalogue import Catalogue
from apps.playbooks.definition.placeholders import MEASURED, WHEN_SENT, names_in_value
from apps.playbooks.definition.playbook import ActionStep, CheckStep, Definition, Step
from apps.playbooks.definition.vocabulary import OnFailure
from apps.playbooks.linter.approvals import items_of
from apps.playbooks.linter.findings import Finding, error, warning
from rollback_portal.sdk.contract import Risk

WILDCARDS = "*?%. "


def numbered(definition: Definition) -> Iterator[tuple[int, Step]]:
    """Yield the steps with their positions from 1."""
    return enumerate(definition.steps, start=1)


def actions(definition: Definition) -> Iterator[tuple[int, ActionStep]]:
    """Yield the steps that use a provider, with their positions from 1."""
    return ((at, step) for at, step in numbered(definition) if isinstance(step, ActionStep))


def actions_exist(definition: Definition, catalogue: Catalogue) -> Iterator[Finding]:
    """Every `use` names an action that some provider of that role has."""
    known = set(catalogue.uses())
    for at, step in actions(definition):
        if known and step.use not in known:
            same = sorted(use for use in known if use.startswith(f"{step.role}."))
            advice = (
                f"Known for {step.role}: {', '.join(same)}." if same else f"No provider fills the role {step.role}."
            )
            message = f"Step {at} uses {step.use}, which no provider has."
            yield error("unknown_action", f"steps[{at - 1}].use", message, advice)


def parameters_exist(definition: Definition, catalogue: Catalogue) -> Iterator[Finding]:
    """At least one provider of the action takes exactly what the step gives."""
    for at, step in actions(definition):
        offers = catalogue.offers(step.use)
        reasons = [_why_refused(step, offer.action.parameters) for offer in offers]
        if offers and all(reasons):
            taken = ", ".join(parameter.name for parameter in offers[0].action.parameters) or "nothing"
            message = f"Step {at} cannot be planned: {reasons[0]}."
            yield error("wrong_parameters", f"steps[{at - 1}]", message, f"{step.use} takes: {taken}.")


def _why_refused(step: ActionStep, parameters: Any) -> str:
    names = {parameter.name for parameter in parameters}
    for given in step.parameters:
        if given not in names:
            return f"{step.use} has no parameter “{given}”"
    for parameter in parameters:
        if parameter.required and step.parameters.get(parameter.name) in (None, "", []):
            return f"{step.use} needs “{parameter.name}”"
    return ""


def nothing_deletes_everything(definition: Definition, catalogue: Catalogue) -> Iterator[Finding]:
    """A prefix names something; emptying the whole cache is asked for by its own name."""
    for at, step in actions(definition):
        prefix = step.parameters.get("prefix")
        if isinstance(prefix, str) and not prefix.strip(WILDCARDS):
            message = f"Step {at} would delete every key."
            advice = f"The prefix “{prefix}” matches everything. Name what the release wrote, for example share:."
            yield error("deletes_everything", f"steps[{at - 1}]", message, advice)


def destructive_steps_name_their_loss(definition: Definition, catalogue: Catalogue) -> Iterator[Finding]:
    """What cannot be undone says what is lost, so that approvers accept it by name."""
    for at, step in actions(definition):
        silent = [one.action for one in catalogue.offers(step.use) if not (one.action.lost or one.tells_loss)]
        destructive = any(action.risk is Risk.DESTRUCTIVE for action in silent)
        if destructive and not step.losses and not definition.losses:
            message = f"Step {at} cannot be undone and does not say what is lost."
            yield warning("loss_not_named", f"steps[{at - 1}]", message, "Add “losses” with a sentence for approvers.")


def messages_never_stop_a_run(definition: Definition, catalogue: Catalogue) -> Iterator[Finding]:
    """A chat that is down must not keep a service broken."""
    for at, step in actions(definition):
        if step.is_message and step.on_failure is not OnFailure.CONTINUE:
            message = f"Step {at} only tells people, but its failure would stop the rollback."
            yield warning("message_stops_run", f"steps[{at - 1}]", message, "Write on_failure: continue.")


def failed_checks_stop_a_run(definition: Definition, catalogue: Catalogue) -> Iterator[Finding]:
    """Success means that the checks passed; where one may fail, a checklist asks people instead."""
    asked = {item.proven_by for _, item in items_of(definition)}
    for at, step in numbered(definition):
        if isinstance(step, CheckStep) and step.on_failure is OnFailure.CONTINUE and step.name not in asked:
            message = f"Step {at} is a check that may fail unnoticed."
            yield warning("check_ignored", f"steps[{at - 1}]", message, "Let it halt, or remove it.")


def compensation_has_an_inverse(definition: Definition, catalogue: Catalogue) -> Iterator[Finding]:
    """`compensate` needs an action that can put the former state back."""
    for at, step in actions(definition):
        offers = catalogue.offers(step.use)
        if step.on_failure is OnFailure.COMPENSATE and offers and not any(offer.action.inverse for offer in offers):
            message = f"Step {at} says compensate, but nothing can put {step.use} back."
            yield warning("no_inverse", f"steps[{at - 1}]", message, "Earlier steps are still undone; this one is not.")


def plans_hold_no_moving_values(definition: Definition, catalogue: Catalogue) -> Iterator[Finding]:
    """People approve exact values; the time of sending is known only for messages."""
    for at, step in numbered(definition):
        if measured := MEASURED.intersection(names_in_value(getattr(step, "parameters", {}))):
            message = f"Step {at} uses {{{min(measured)}}}, which is measured only while somebody writes to people."
            yield error("moving_value", f"steps[{at - 1}]", message, "Use it in the texts under messages only.")
        elif moving := WHEN_SENT.intersection(names_in_value(_approved_values(step))):
            message = f"Step {at} uses {{{min(moving)}}}, which is known only when a message is sent."
            yield error(
                "moving_value", f"steps[{at - 1}]", message, "Use it in chat, paging, mail, phone or status steps only."
            )


def _approved_values(step: Step) -> Any:
    """Return what of a step is approved as it stands, and not filled when it is sent."""
    if isinstance(step, ActionStep):
        return {} if step.is_message else step.parameters
    return step.check.parameters if isinstance(step, CheckStep) else {}


def steps_have_names_of_their_own(definition: Definition, catalogue: Catalogue) -> Iterator[Finding]:
    """Two steps with one name cannot be told apart on a phone at night."""
    counted = Counter(step.name.casefold() for step in definition.steps)
    for at, step in numbered(definition):
        if counted[step.name.casefold()] > 1:
            message = f"Step {at} has the same name as another step: “{step.name}”."
            yield warning("duplicate_name", f"steps[{at - 1}]", message)


SHUTS_OUT = {"hosting.maintenance_on": "hosting.maintenance_off", "hosting.pause": "hosting.unpause"}


def what_is_on_goes_off(definition: Definition, catalogue: Catalogue) -> Iterator[Finding]:
    """Whatever a step turns on, a later one turns off."""
    for at, step in enumerate(definition.steps):
        if step.turns_on and not _offs(definition, step.turns_on, at):
            early = any(other.turns_off == step.turns_on for other in definition.steps[:at])
            message = (
                f"“{step.turns_on}” is turned off before step {at + 1} turns it on, and then stays on."
                if early
                else f"Step {at + 1} turns “{step.turns_on}” on, and no step turns it off."
            )
            advice = f"Add a step behind it with turns_off: {step.turns_on}."
            yield warning("stays_on", f"steps[{at}].turns_on", message, advice)


def what_goes_off_was_on(definition: Definition, catalogue: Catalogue) -> Iterator[Finding]:
    """A name under turns_off is one that some step turns on."""
    names = {step.turns_on for step in definition.steps}
    for at, step in enumerate(definition.steps):
        if step.turns_off and step.turns_off not in names:
            message = f"Step {at + 1} turns “{step.turns_off}” off, but no step turns it on."
            yield warning("never_on", f"steps[{at}].turns_off", message, "Write the same name under turns_on.")


def what_is_on_goes_off_under_the_same_conditions(definition: Definition, catalogue: Catalogue) -> Iterator[Finding]:
    """The way off is part of every plan that has the way on."""
    for at, step in enumerate(definition.steps):
        offs = _offs(definition, step.turns_on, at) if step.turns_on else []
        if offs and not any(set(other.only_if) <= set(step.only_if) for _, other in offs):
            where, other = offs[0]
            extra = next(condition for condition in other.only_if if condition not in step.only_if)
            message = f"“{step.turns_on}” may stay on: step {where + 1} turns it off only if {extra.in_words()}."
            yield warning("may_stay_on", f"steps[{where}].only_if", message, "Give both steps the same only_if.")


def visitors_are_let_in_again(definition: Definition, catalogue: Catalogue) -> Iterator[Finding]:
    """A site that is shut for the time of a run is opened by it."""
    last = {step.use: at for at, step in enumerate(definition.steps) if isinstance(step, ActionStep)}
    for at, step in enumerate(definition.steps):
        way_back = SHUTS_OUT.get(step.use, "") if isinstance(step, ActionStep) and not step.turns_on else ""
        if way_back and last.get(way_back, -1) < at:
            message = f"Step {at + 1} shuts visitors out, and no later step lets them in again."
            yield warning("stays_on", f"steps[{at}]", message, f"Add a step with use: {way_back}.")


def _offs(definition: Definition, name: str, at: int) -> list[tuple[int, Step]]:
    later = enumerate(definition.steps[at + 1 :], start=at + 1)
    return [(where, step) for where, step in later if step.turns_off == name]
