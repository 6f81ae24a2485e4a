"""The actions that can replace a manual step: those that match its commands, and those that providers offer."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field

from apps.deployments.models import ROLES
from apps.playbooks.commands.apply import apply_offer, remove_covered
from apps.playbooks.commands.coverage import CoveredStep
from apps.playbooks.commands.offers import Offer, find_offers
from apps.playbooks.commands.script import MAX_NEARBY_STEPS, NO_SURROUNDINGS, NearbyStep, Script, Surroundings
from apps.playbooks.definition.approval_rule import is_restore
from apps.playbooks.definition.catalogue import ProviderAction, get_installed_catalogue
from apps.playbooks.definition.field_names import to_standard_names
from apps.playbooks.definition.playbook import HumanStep, Step
from apps.playbooks.editor.new_steps import (
    BUILT_IN_STEPS,
    COMMON_USES,
    ROLLBACK_USE,
    Connections,
    StepChoice,
    build_call,
    iter_provider_choices,
)
from rollback_portal.sdk.contract import Risk

OFFER_PREFIX = "offer:"


@dataclass(frozen=True)
class Replacement:
    """What a manual step can become. `steps` and `inputs` are playbook fields under their standard names.

    `risk` is empty, or states what the author must accept before the step is converted. `covered_steps` are the
    nearby steps that lose commands to the action.
    """

    key: str
    title: str
    note: str
    steps: Sequence[Mapping[str, object]]
    inputs: Mapping[str, object] = field(default_factory=dict)
    commands: Sequence[str] = ()
    is_destructive: bool = False
    risk: str = ""
    covered_steps: Sequence[CoveredStep] = ()


@dataclass(frozen=True)
class ReplacementGroup:
    """Replacements under one heading of the picker."""

    heading: str
    replacements: Sequence[Replacement]


def get_surroundings(steps: Sequence[Step], position: int) -> Surroundings:
    """Return the neighbours of the manual step at the 1-based `position`, which is about to be automated."""
    index = position - 1
    step = steps[index]
    start = max(0, index - MAX_NEARBY_STEPS)
    stop = index + MAX_NEARBY_STEPS + 1
    nearby_steps = [_describe_neighbour(step, neighbour) for neighbour in steps[start:stop]]
    return Surroundings.around(nearby_steps, index - start)


def _describe_neighbour(step: Step, neighbour: Step) -> NearbyStep:
    """Describe a step near the one being automated.

    Automating a step can also remove related commands from a neighbour. `is_pinned` protects the neighbour from that.
    """
    if not isinstance(neighbour, HumanStep):
        return NearbyStep(neighbour.name, Script(neighbour.original_instructions), is_pinned=True)
    is_pinned = neighbour.restores_database or not shares_safeguards(step, neighbour)
    return NearbyStep(neighbour.name, Script(neighbour.instructions), is_pinned=is_pinned)


def shares_safeguards(step: Step, other: Step) -> bool:
    """Return True if `other` runs under the same conditions as `step`, and has no safeguard that `step` lacks."""
    if set(other.only_if) != set(step.only_if):
        return False
    has_own_approvals = other.approvals is not None and other.approvals != step.approvals
    has_own_fallback = other.fallback_playbook and other.fallback_playbook != step.fallback_playbook
    declares_other_data_loss = any(loss not in step.data_loss for loss in other.data_loss)
    toggles_mode = other.enables or other.disables  # such as a maintenance page, which the run must turn off again
    return not (has_own_approvals or has_own_fallback or declares_other_data_loss or toggles_mode)


def build_remainder(covered: CoveredStep) -> list[dict[str, object]]:
    """Return what remains of a covered step, under the standard field names."""
    return list(to_standard_names(remove_covered(covered), "step"))


def list_offers(step: HumanStep, surroundings: Surroundings = NO_SURROUNDINGS) -> list[Replacement]:
    """Return the actions that are equivalent to commands in the step's instructions."""
    return [_build_offer(step, offer) for offer in find_offers(step.instructions, surroundings)]


def list_groups(
    step: HumanStep, connections: Connections, surroundings: Surroundings = NO_SURROUNDINGS
) -> list[ReplacementGroup]:
    """Return the automated steps that could replace a manual step, grouped for display.

    Suggestions come first, then connected actions by connection role, then the actions of unconnected providers.
    `surroundings` are the neighbouring steps, some of whose commands an action may also replace.
    """
    connected: dict[str, Replacement] = {}
    unconnected: dict[str, Replacement] = {}
    for choice in iter_provider_choices(connections):
        kind, _, use = choice.step_type.partition(":")
        if kind == "use":
            (connected if choice.is_connected else unconnected)[use] = _build_action(step, use, choice)

    # Suggest the equivalents of the commands in the step's instructions, then common actions. `pop` avoids duplicates.
    suggested = list_offers(step, surroundings)
    if ROLLBACK_USE in unconnected:  # the rollback action is suggested even without a hosting connection
        suggested.append(unconnected.pop(ROLLBACK_USE))
    for action_id in COMMON_USES:  # IDs such as "hosting.restart"
        if action_id in connected:
            suggested.append(connected.pop(action_id))
    suggested.append(_build_http_check(step))

    groups = [ReplacementGroup("Suggested", suggested)]
    for role, heading in ROLES.items():
        in_role = [replacement for action_id, replacement in connected.items() if action_id.startswith(f"{role}.")]
        groups.append(ReplacementGroup(heading, sorted(in_role, key=lambda replacement: replacement.title)))
    groups.append(ReplacementGroup("Providers that are not connected", list(unconnected.values())))
    return [group for group in groups if group.replacements]


def find_replacement(
    step: HumanStep, key: str, connections: Connections, surroundings: Surroundings
) -> Replacement | None:
    groups = list_groups(step, connections, surroundings)
    replacements = (replacement for group in groups for replacement in group.replacements)
    return next((replacement for replacement in replacements if replacement.key == key), None)


def _build_offer(step: HumanStep, offer: Offer) -> Replacement:
    """Return the editor option for `offer`, a proposal to automate commands in the manual step's instructions."""
    converted_steps = apply_offer(step.name, step.instructions, offer)
    steps = to_standard_names(converted_steps, scope="step")
    is_destructive = offer.destructive or any(_iter_destructive_actions(steps))
    return Replacement(
        key=OFFER_PREFIX + offer.key,
        title=offer.title,
        note=offer.note,
        steps=steps,
        inputs=offer.inputs,
        commands=offer.commands,
        is_destructive=is_destructive,
        risk=_describe_risk(step, offer.title, steps, is_destructive=is_destructive),
        covered_steps=offer.covered_steps,
    )


def _build_action(step: HumanStep, use: str, choice: StepChoice) -> Replacement:
    """Return the option to replace a manual step with the provider action `use`, written as "<role>.<action>"."""
    title = choice.title
    steps = [{"name": title, **build_call(use)}]
    is_destructive = any(_iter_destructive_actions(steps))
    risk = _describe_risk(step, title, steps, is_destructive=is_destructive)
    return Replacement(choice.step_type, title, choice.providers, steps, is_destructive=is_destructive, risk=risk)


def _build_http_check(step: HumanStep) -> Replacement:
    title, fields = BUILT_IN_STEPS["check"]
    risk = _describe_risk(step, title, [fields], is_destructive=False)
    return Replacement("check", title, "Requests the environment's public URL", [fields], risk=risk)


def _iter_destructive_actions(steps: Sequence[Mapping[str, object]]) -> Iterator[ProviderAction]:
    for fields in steps:
        implementations = get_installed_catalogue().get_actions(str(fields.get("use", "")))
        yield from (candidate for candidate in implementations if candidate.action.risk is Risk.DESTRUCTIVE)


def _describe_risk(step: HumanStep, title: str, steps: Sequence[Mapping[str, object]], *, is_destructive: bool) -> str:
    """Return the warning to show before the manual `step` is replaced by the automated `steps`, or "".

    `is_destructive` describes the replacement as a whole, and can be true even if no provider rates an action so.
    """
    destructive_actions = [candidate.action for candidate in _iter_destructive_actions(steps)]
    sentences = []
    if is_destructive:
        sentences.append(f"“{title}” runs automatically and can permanently delete or overwrite data.")
        losses = [action.lost.rstrip(".") for action in destructive_actions if action.lost]
        if losses:
            sentences.append(f"Data loss: {losses[0]}.")

    # Approval rules that matched the manual step's risk stop applying unless the provider declares the same risk.
    if step.risk is Risk.DESTRUCTIVE and not destructive_actions:
        sentences.append(
            "The action is not marked as destructive, so approval rules for destructive steps will not cover it."
        )
    action_ids = [str(fields.get("use", "")) for fields in steps]
    if step.restores_database and not any(_is_restore(action_id) for action_id in action_ids):
        sentences.append("The action is not marked as a restore, so approval rules for restores will not cover it.")
    return " ".join(sentences)


def _is_restore(use: str) -> bool:
    """Return True if any provider's implementation of `use` ("<role>.<action>") restores or changes a database."""
    role, _, name = use.partition(".")
    return any(
        is_restore(role, name, candidate.action.risk) for candidate in get_installed_catalogue().get_actions(use)
    )
