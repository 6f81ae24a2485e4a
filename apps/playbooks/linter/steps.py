"""Lint rules for individual steps and their order."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from difflib import get_close_matches

from apps.playbooks.definition.catalogue import Catalogue
from apps.playbooks.definition.labelled_text import (
    LabelledText,
    format_message,
    name_choice,
    name_field,
    name_operation,
    quote_field,
)
from apps.playbooks.definition.placeholders import MEASURED_PLACEHOLDERS, SEND_TIME_PLACEHOLDERS, iter_nested_names
from apps.playbooks.definition.playbook import ActionStep, CheckStep, Definition, Step
from apps.playbooks.definition.vocabulary import OnFailure
from apps.playbooks.linter.approvals import iter_checklist_items
from apps.playbooks.linter.findings import Finding, error, warning
from rollback_portal.sdk.aliases import match_keys
from rollback_portal.sdk.contract import Parameter, Risk
from rollback_portal.sdk.shared.code_host_procedures import WORKFLOW_ACTIONS
from rollback_portal.sdk.shared.code_hosts import COMMIT_REF_MESSAGE, FULL_SHA_RE

COMMIT_PLACEHOLDERS = ("{release.commit}", "{target.commit}", "{previous.commit}")
WILDCARDS = "*?%. "
MIN_SUGGESTION_SIMILARITY = 0.9  # the shared role prefix already makes unrelated actions similar


def enumerate_steps(definition: Definition) -> Iterator[tuple[int, Step]]:
    """Yield each step with its 1-based position."""
    return enumerate(definition.steps, start=1)


def enumerate_actions(definition: Definition) -> Iterator[tuple[int, ActionStep]]:
    """Yield each action step with its 1-based position."""
    return ((position, step) for position, step in enumerate_steps(definition) if isinstance(step, ActionStep))


def check_actions_exist(definition: Definition, catalogue: Catalogue) -> Iterator[Finding]:
    """Report steps that use an action, such as "hosting.rollback", that no provider implements."""
    known_actions = set(catalogue.iter_uses())
    if not known_actions:  # the available actions are unknown, so there is nothing to check against
        return
    for position, step in enumerate_actions(definition):
        if not catalogue.get_actions(step.use):
            message = f"Step {position} uses unknown action {step.use}."
            yield error("unknown_action", f"steps[{position - 1}].use", message, _suggest_action(step, known_actions))


def _suggest_action(step: ActionStep, known_actions: set[str]) -> str:
    """Suggest a similarly named action, or else list those of the step's connection role, such as "hosting"."""
    if suggestions := get_close_matches(step.use, known_actions, n=1, cutoff=MIN_SUGGESTION_SIMILARITY):
        return f"Did you mean {suggestions[0]}?"
    role_actions = sorted(action for action in known_actions if action.startswith(f"{step.role}."))
    if role_actions:
        return f"Available {step.role} actions: {', '.join(role_actions)}."
    return f"No provider supports {step.role} actions."


def check_action_parameters(definition: Definition, catalogue: Catalogue) -> Iterator[Finding]:
    """Report steps whose parameters no provider of the action accepts."""
    for position, step in enumerate_actions(definition):
        provider_actions = catalogue.get_actions(step.use)  # one per provider that implements the action
        parameter_errors = [
            _get_parameter_error(step, provider_action.action.parameters) for provider_action in provider_actions
        ]
        if provider_actions and all(parameter_errors):
            # Every provider rejects the parameters. Report the first provider's error.
            accepted_names = ", ".join(parameter.name for parameter in provider_actions[0].action.parameters) or "none"
            message = format_message("Step {} has invalid parameters: {}.", position, parameter_errors[0])
            yield error(
                "wrong_parameters",
                f"steps[{position - 1}]",
                message,
                LabelledText(f"Parameters of {step.use}: {accepted_names}.", ""),
            )


def _get_parameter_error(step: ActionStep, parameters: Sequence[Parameter]) -> str:
    """Describe the step's first unknown or missing parameter, or return "" if there is none."""
    names = {parameter.name for parameter in parameters}
    values = match_keys(step.parameters, names)
    for name in values:
        if name not in names:
            return LabelledText(
                f"{step.use} has no parameter “{name}”", f"“{name}” is not supported, so leave it empty"
            )
    for parameter in parameters:
        if parameter.required and values.get(parameter.name) in (None, "", []):
            return LabelledText(f"{step.use} requires “{parameter.name}”", f"“{parameter.title}” is required")
    return ""


def check_prefix_not_wildcard(definition: Definition, catalogue: Catalogue) -> Iterator[Finding]:
    """Report a `prefix` that matches every key. Flushing the whole cache has a separate, explicit action."""
    for position, step in enumerate_actions(definition):
        prefix = step.parameters.get("prefix")
        if isinstance(prefix, str) and not prefix.strip(WILDCARDS):
            message = f"Step {position} would delete every key."
            advice = (
                f"The prefix “{prefix}” matches all keys. Use a prefix specific to the release's keys, such as “cart:”."
            )
            yield error("deletes_everything", f"steps[{position - 1}]", message, advice)


def check_workflow_refs(definition: Definition, catalogue: Catalogue) -> Iterator[Finding]:
    """Report a workflow that would be started on a commit."""
    for position, step in enumerate_actions(definition):
        ref = str(step.parameters.get("ref", ""))
        if step.action in WORKFLOW_ACTIONS and (ref in COMMIT_PLACEHOLDERS or FULL_SHA_RE.fullmatch(ref)):
            message = f"Step {position} would start a workflow on a commit."
            yield error("commit_as_ref", f"steps[{position - 1}]", message, COMMIT_REF_MESSAGE)


def check_losses_declared(definition: Definition, catalogue: Catalogue) -> Iterator[Finding]:
    """Warn if a destructive step declares no loss for approvers to accept."""
    for position, step in enumerate_actions(definition):
        if step.data_loss or definition.data_loss:
            continue
        # A provider can describe the loss itself, as fixed text (`lost`) or in a preview (`reports_loss`).
        undescribed_actions = [
            provider_action.action
            for provider_action in catalogue.get_actions(step.use)
            if not provider_action.action.lost and not provider_action.reports_loss
        ]
        if any(action.risk is Risk.DESTRUCTIVE for action in undescribed_actions):
            message = f"Step {position} is irreversible but declares no data loss."
            yield warning(
                "loss_not_named",
                f"steps[{position - 1}]",
                message,
                format_message("Add {} to describe the data loss for approvers.", quote_field("data_loss")),
            )


def check_messages_non_blocking(definition: Definition, catalogue: Catalogue) -> Iterator[Finding]:
    """Warn if a failed message step would stop the run; a chat outage must not block a rollback."""
    for position, step in enumerate_actions(definition):
        if step.is_message and step.on_failure is not OnFailure.CONTINUE:
            message = f"Step {position} only sends a message, but the rollback stops if it fails."
            yield warning(
                "message_stops_run",
                f"steps[{position - 1}]",
                message,
                format_message("Set {}.", name_choice("on_failure", "continue")),
            )


def check_failed_checks_halt(definition: Definition, catalogue: Catalogue) -> Iterator[Finding]:
    """Warn if a check may fail without stopping the run and no checklist item covers it."""
    # An item that is `proven_by` a step stays on the checklist unless that step succeeded.
    covered_steps = {item.verified_by for _, item in iter_checklist_items(definition)}
    for position, step in enumerate_steps(definition):
        if isinstance(step, CheckStep) and step.on_failure is OnFailure.CONTINUE and step.name not in covered_steps:
            message = f"Step {position} is a check whose failure is ignored."
            yield warning(
                "check_ignored",
                f"steps[{position - 1}]",
                message,
                format_message("Set {}, or remove the check.", name_choice("on_failure", "halt")),
            )


def check_compensation_possible(definition: Definition, catalogue: Catalogue) -> Iterator[Finding]:
    """Warn if a step uses `compensate` but its action has no inverse."""
    for position, step in enumerate_actions(definition):
        if step.on_failure is not OnFailure.COMPENSATE:
            continue
        provider_actions = catalogue.get_actions(step.use)
        has_inverse = any(provider_action.action.inverse for provider_action in provider_actions)
        if provider_actions and not has_inverse:
            message = LabelledText(
                f"Step {position} has on_failure: compensate, but {step.use} cannot be undone.",
                f"Step {position} undoes completed steps on failure, but cannot be undone itself.",
            )
            yield warning(
                "no_inverse",
                f"steps[{position - 1}]",
                message,
                "Earlier steps are undone on failure, but this step is not.",
            )


def check_no_volatile_placeholders(definition: Definition, catalogue: Catalogue) -> Iterator[Finding]:
    """Report placeholders whose value is unknown at approval, because approvers must see the exact parameters."""
    for position, step in enumerate_steps(definition):
        path = f"steps[{position - 1}]"
        all_placeholders = iter_nested_names(getattr(step, "parameters", {}))
        non_message_placeholders = iter_nested_names(_get_approved_parameters(step))
        if measured_names := MEASURED_PLACEHOLDERS.intersection(all_placeholders):  # such as {now.error_rate}
            first_name = min(measured_names)
            message = f"Step {position} uses {{{first_name}}}, which is only available in message templates."
            yield error(
                "moving_value",
                path,
                message,
                format_message("Use this placeholder only under {}.", quote_field("messages")),
            )
        elif send_time_names := SEND_TIME_PLACEHOLDERS.intersection(non_message_placeholders):  # such as {time.now}
            first_name = min(send_time_names)
            message = f"Step {position} uses {{{first_name}}}, which is only available when a message is sent."
            advice = "Use this placeholder only in chat, paging, mail, phone or status steps."
            yield error("moving_value", path, message, advice)


def _get_approved_parameters(step: Step) -> Mapping[str, object]:
    """Return the parameters that are fixed at approval, as opposed to filled in at send time."""
    if isinstance(step, ActionStep):
        return {} if step.is_message else step.parameters
    return step.check.parameters if isinstance(step, CheckStep) else {}


def check_step_names_unique(definition: Definition, catalogue: Catalogue) -> Iterator[Finding]:
    """Warn about duplicate step names, which are easily confused during an incident."""
    name_counts = Counter(step.name.casefold() for step in definition.steps)
    for position, step in enumerate_steps(definition):
        if name_counts[step.name.casefold()] > 1:
            message = f"Step {position} has the same name as another step: “{step.name}”."
            yield warning("duplicate_name", f"steps[{position - 1}]", message)


REOPENING_ACTIONS = {"hosting.maintenance_on": "hosting.maintenance_off", "hosting.pause": "hosting.unpause"}


def check_toggles_turned_off(definition: Definition, catalogue: Catalogue) -> Iterator[Finding]:
    """Warn if a step enables a temporary state, such as maintenance mode, that no later step disables."""
    for index, step in enumerate(definition.steps):
        if step.enables and not _find_off_steps(definition, step.enables, index):
            turned_off_earlier = any(other.disables == step.enables for other in definition.steps[:index])
            message = (
                f"“{step.enables}” is disabled before step {index + 1} enables it, so it stays enabled."
                if turned_off_earlier
                else f"Step {index + 1} enables “{step.enables}”, but no step disables it."
            )
            advice = format_message("Add a later step with {}: {}.", name_field("steps.disables"), step.enables)
            fingerprint = [turned_off_earlier]  # the two messages count as different warnings
            yield warning("stays_on", f"steps[{index}].turns_on", message, advice, subject=fingerprint)


def check_toggles_turned_on(definition: Definition, catalogue: Catalogue) -> Iterator[Finding]:
    """Warn if a step disables a temporary state, such as maintenance mode, that no step enables."""
    enabled_states = {step.enables for step in definition.steps}
    for index, step in enumerate(definition.steps):
        if step.disables and step.disables not in enabled_states:
            message = f"Step {index + 1} disables “{step.disables}”, but no step enables it."
            yield warning(
                "never_on",
                f"steps[{index}].turns_off",
                message,
                format_message("Add a matching {} to an earlier step.", name_field("steps.enables")),
            )


def check_toggle_conditions(definition: Definition, catalogue: Catalogue) -> Iterator[Finding]:
    """Warn if a state such as maintenance mode may stay on, because the step that disables it has extra conditions."""
    for index, step in enumerate(definition.steps):
        if not step.enables:
            continue
        off_steps = _find_off_steps(definition, step.enables, index)
        if not off_steps:
            continue  # check_toggles_turned_off reports this
        always_turns_off = any(set(candidate.only_if).issubset(step.only_if) for _, candidate in off_steps)
        if always_turns_off:
            continue

        # Every disabling step has a condition that the enabling step lacks. One example is enough.
        off_index, off_step = off_steps[0]
        extra_condition = next(condition for condition in off_step.only_if if condition not in step.only_if)
        message = (
            f"“{step.enables}” may stay enabled: step {off_index + 1} disables it only if {extra_condition.describe()}."
        )
        advice = format_message("Use the same {} on both steps.", name_field("only_if"))
        fingerprint = [step.enables, off_step.only_if.index(extra_condition)]  # tells apart warnings on the same step
        yield warning("may_stay_on", f"steps[{off_index}].only_if", message, advice, subject=fingerprint)


def check_site_reopened(definition: Definition, catalogue: Catalogue) -> Iterator[Finding]:
    """Warn if a step enables maintenance mode or pauses the site and no later step reverses it."""
    last_index_by_use = {step.use: index for index, step in enumerate(definition.steps) if isinstance(step, ActionStep)}
    for index, step in enumerate(definition.steps):
        if not isinstance(step, ActionStep) or step.enables:
            continue  # check_toggles_turned_off covers steps with turns_on
        reopening_action = REOPENING_ACTIONS.get(step.use)
        if not reopening_action:
            continue  # the step does not take the site offline
        last_reopening_index = last_index_by_use.get(reopening_action)
        if last_reopening_index is None or last_reopening_index < index:
            message = f"Step {index + 1} takes the site offline, but no later step brings it back online."
            yield warning(
                "stays_on",
                f"steps[{index}]",
                message,
                LabelledText(
                    f"Add a step with use: {reopening_action}.",
                    f"Add the step {name_operation(reopening_action, catalogue).labelled}.",
                ),
            )


def _find_off_steps(definition: Definition, name: str, after_index: int) -> list[tuple[int, Step]]:
    later_steps = enumerate(definition.steps[after_index + 1 :], start=after_index + 1)
    return [(index, step) for index, step in later_steps if step.disables == name]
