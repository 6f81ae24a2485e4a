"""What each step of a playbook would do in a dry run, in a form that can be stored."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import asdict, dataclass, replace
from urllib.parse import quote

from django.utils.text import capfirst

from apps.core.parsing.secrets import redact_secrets
from apps.playbooks.definition import InputKind, Step, format_value, iter_nested_names
from apps.providers import registry
from apps.rollbacks.advice.dry_run_issues import Issue, IssueLevel
from apps.rollbacks.advice.step_predictions import StepPrediction
from apps.rollbacks.planning.flag_states import is_flag_toggle, list_flag_changes
from apps.rollbacks.planning.formatting import as_sentence, list_step_losses
from apps.rollbacks.planning.input_choices import find_choice_sources
from apps.rollbacks.planning.plan_types import StepSpec
from apps.rollbacks.planning.planner import PlanResult
from apps.rollbacks.planning.proposal_input import ProposalInput
from apps.rollbacks.states import StepKind
from rollback_portal.sdk.contract import ValueFormat
from rollback_portal.sdk.redaction import redact
from rollback_portal.text import format_count

CHECK_SUMMARIES = {
    "passed": "Would pass",
    "failed": "Would fail unless an earlier step fixes it",
    "unknown": "Could not be checked",
}
HIDDEN_VALUE = "Entered, not stored"


@dataclass(frozen=True)
class Note:
    """A sentence about a step. `mark` is a state of the marks of that `kind`."""

    kind: str
    mark: str
    text: str


@dataclass(frozen=True)
class StepResult:
    """A step's result. `values` pairs each placeholder with its value, and `flags` each flag with its change."""

    summary: str
    notes: tuple[Note, ...] = ()
    values: tuple[tuple[str, str], ...] = ()
    flags: tuple[tuple[str, str], ...] = ()


def list_step_results(
    proposal_input: ProposalInput, plan: PlanResult, predictions: Mapping[int, StepPrediction], issues: Sequence[Issue]
) -> list[StepResult]:
    """Return a result for each step of the playbook, in its order and without secrets."""
    hidden_names = _list_free_text_inputs(proposal_input)
    typed_values = [plan.values.get(name) for name in hidden_names]
    secrets = [str(text) for value in typed_values for text in (value if isinstance(value, list) else [value]) if text]
    secrets += [quote(secret, safe="") for secret in secrets]  # as they appear in a URL
    # Planning adds and omits steps, so a step's position in the plan differs from that in the playbook.
    unmatched = dict(enumerate(plan.selected_steps, start=1))
    omitted = list(plan.omitted)
    results = []
    for step in proposal_input.definition.steps:
        identity = (step.name, step.line)  # names can repeat
        position = next((number for number, other in unmatched.items() if (other.name, other.line) == identity), None)
        omission = next((entry for entry in omitted if entry.name == step.name), None)
        if position is not None:
            del unmatched[position]
            step_issues = [issue for issue in issues if issue.position == position]
            result = _describe_planned_step(position, plan, predictions, step_issues)
            values = _iter_values(step, proposal_input, plan.values, hidden_names, [name for name, _ in result.flags])
            result = replace(result, values=tuple(values))
        elif omission:
            omitted.remove(omission)
            reasons = [as_sentence(capfirst(cause)) for cause in omission.causes or [omission.reason]]
            result = StepResult("Would be skipped", tuple(Note("step", "skipped", reason) for reason in reasons))
        else:
            result = _describe_unplanned_step([problem.error.message for problem in plan.problems])
        results.append(_redact_result(result, secrets))
    return results


def _list_free_text_inputs(proposal_input: ProposalInput) -> set[str]:
    """Return the placeholders of the text that the user typed in, which could be a password.

    A default is part of the playbook, and an input that identifies a resource, such as a backup, is not free text.
    """
    definition = proposal_input.definition
    resources = find_choice_sources(proposal_input.environment, definition)
    names = set()
    for spec in definition.inputs:
        value = proposal_input.inputs.get(spec.name)
        default = list(spec.default) if isinstance(spec.default, tuple) else spec.default
        if spec.kind in (InputKind.TEXT, InputKind.LIST) and spec.name not in resources and value and value != default:
            names.add(f"inputs.{spec.name}")
    return names


def _describe_planned_step(
    position: int, plan: PlanResult, predictions: Mapping[int, StepPrediction], issues: Sequence[Issue]
) -> StepResult:
    if unresolved := next((step for step in plan.unresolved if step.position == position), None):
        reason = _remove_position(unresolved.reason, position)
        if unresolved.is_blocked:
            return StepResult("Would not be able to run", (Note("finding", "stop", reason),))
        return _describe_unplanned_step([reason])
    spec = next((spec for spec in plan.steps if spec["position"] == position), None)
    if spec is None:
        return _describe_unplanned_step([problem.error.message for problem in plan.problems])

    prediction = predictions[position]
    observations = prediction.observations
    flags = list_flag_changes(spec) if spec["kind"] == StepKind.ACTION and is_flag_toggle(spec) else []
    if flags:  # their rows show every state that could be read
        observations = tuple((mark, text) for mark, text in observations if mark == "unknown")
    notes = [Note("finding", issue.mark, _remove_position(issue.message, position)) for issue in issues]
    notes += [Note("finding", "warn", loss) for loss in list_step_losses(spec)]
    if reason := spec.get("unavailable_reason", ""):
        notes.append(Note("finding", "warn", reason))
    reported = {note.text for note in notes}
    notes += [Note("check", mark, text) for mark, text in observations if text not in reported]
    is_blocked = any(issue.level is IssueLevel.BLOCKER for issue in issues)
    return StepResult(
        summary="Would not be able to run" if is_blocked else _summarise(spec, prediction),
        notes=tuple(notes),
        flags=tuple((flag.name, flag.label) for flag in flags),
    )


def _describe_unplanned_step(reasons: Sequence[str]) -> StepResult:
    return StepResult("Could not be planned", tuple(Note("finding", "unknown", reason) for reason in reasons))


def _summarise(spec: StepSpec, prediction: StepPrediction) -> str:
    marks = [mark for mark, _ in prediction.observations]
    if spec["kind"] == StepKind.MANUAL:
        return "Would wait for someone to complete it"
    if spec["kind"] == StepKind.GATE:
        return "Would wait for approval"
    if spec["kind"] == StepKind.CHECK:
        # A row count check has no observation, because its baseline is taken during the run.
        return CHECK_SUMMARIES[marks[0]] if marks else "Would compare row counts with those before the first change"

    provider = registry.get_provider(spec["provider"])
    if not spec.get("rendered_when_sent") and (not spec["parts"] or set(marks) == {"passed"}):
        return f"Would change nothing in {provider.name}"
    if is_flag_toggle(spec) and (changes := [flag for flag in list_flag_changes(spec) if not flag.is_redundant]):
        state = "on" if changes[0].is_on else "off"
        return f"Would turn {state} {format_count(len(changes), 'flag')} in {provider.name}"
    title = provider.action(spec["action"]).title
    return f"Would {title[0].lower()}{title[1:]} with {provider.name}"


def _iter_values(
    step: Step,
    proposal_input: ProposalInput,
    values: Mapping[str, object],
    hidden_names: Collection[str],
    flags: list[str],
) -> Iterator[tuple[str, str]]:
    """Yield the placeholders that the step uses, with their values. Its literal values are already in its form."""
    for name in dict.fromkeys(iter_nested_names(asdict(replace(step, original_instructions="")))):
        value = values.get(name)
        if name in hidden_names:
            text = HIDDEN_VALUE
        elif name in ("rollback.url", "time.now"):
            text = "Set during the run"
        elif name.startswith("incident.") and name != "incident.severity" and not proposal_input.incident.number:
            text = "Set by the incident"  # this dry run had none
        elif value is None or name in proposal_input.unknown_names:
            text = "No value"
        elif flags and value == flags:  # each has a row of its own
            text = format_count(len(flags), "flag")
        else:
            text = format_value(value, ValueFormat.TEXT)
        yield f"{{{name}}}", text or "Empty"


def _remove_position(message: str, position: int) -> str:
    """Drop the step's number in the plan, which is not its number in the editor."""
    label = f"Step {position}"
    return message.removeprefix(f"{label}: ").replace(f"{label} ", "This step ", 1)


def _redact_result(result: StepResult, secrets: Sequence[str]) -> StepResult:
    """Mask typed text and anything that looks like a credential. Adapters have masked their own credentials."""

    def mask(text: str) -> str:
        return "\n".join(redact_secrets(redact(text, secrets).splitlines()))

    return StepResult(
        summary=result.summary,
        notes=tuple(replace(note, text=mask(note.text)) for note in result.notes),
        values=tuple((name, mask(value)) for name, value in result.values),
        flags=tuple((mask(name), change) for name, change in result.flags),
    )
