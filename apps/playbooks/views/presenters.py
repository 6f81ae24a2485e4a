"""Convert playbook definitions, findings and diffs to the structures that templates render."""

from __future__ import annotations

import re
from collections.abc import Collection, Mapping
from dataclasses import dataclass
from difflib import SequenceMatcher

from apps.playbooks.definition.catalogue import Catalogue, ProviderAction, get_installed_catalogue
from apps.playbooks.definition.durations import estimate_step_seconds, get_step_timeout_seconds
from apps.playbooks.definition.labels import ON_FAILURE_LABELS
from apps.playbooks.definition.playbook import (
    ActionStep,
    Check,
    CheckStep,
    Definition,
    GateStep,
    HumanStep,
    Step,
    Trigger,
)
from apps.playbooks.definition.rendering import substitute_known
from apps.playbooks.editor.step_outline import is_irreversible
from apps.playbooks.file_format.difference import Change, Difference
from apps.playbooks.file_format.difference_fields import format_approvers, format_literal, list_provider_fields
from rollback_portal.sdk.aliases import match_keys

WORD_RE = re.compile(r"\w+|\W")


@dataclass
class StepRow:
    """A step in a list."""

    position: int
    name: str
    line: int | None
    description: str
    instructions: str
    details: list[tuple[str, str]]
    typical_seconds: float | None
    is_duration_assumed: bool
    timeout_seconds: float | None
    on_failure: str
    is_irreversible: bool
    is_conditional: bool


@dataclass(frozen=True)
class FindingRow:
    """The input of `parts/_finding`. `step` is the position of the step that the finding is about."""

    state: str
    fact: str
    text: str = ""
    line: int | None = None
    step: int | None = None
    url: str = ""
    link: str = ""


def build_step_rows(
    definition: Definition, role_names: Mapping[str, str] | None = None, catalogue: Catalogue | None = None
) -> list[StepRow]:
    """Return a display row for each step.

    `catalogue` lists the providers' actions. Pass the organisation's own to describe only the hosts that it uses.
    """
    catalogue = catalogue or get_installed_catalogue()
    hosts = catalogue.get_hosts(definition)
    return [
        _build_step_row(position, step, catalogue, hosts, role_names or {})
        for position, step in enumerate(definition.steps, start=1)
    ]


def _build_step_row(
    position: int, step: Step, catalogue: Catalogue, hosts: Collection[str], role_names: Mapping[str, str]
) -> StepRow:
    # After it first passes, a check must keep passing for `holds_minutes`.
    hold_seconds = step.check.stable_minutes * 60 if isinstance(step, CheckStep) else 0
    timeout_seconds = get_step_timeout_seconds(step, catalogue, hosts) + hold_seconds

    raw_details = _get_step_details(step)  # (label, text) pairs, whose text can contain placeholders
    raw_details += [("Reverses migration", name) for name in step.reverses_migrations]
    raw_details += [("Data loss", loss.text) for loss in step.data_loss]
    details = [(label, format_template(text)) for label, text in raw_details if text]
    details += [("Only if", condition.describe()) for condition in step.only_if]
    details += _get_approval_details(step, role_names)
    actions = catalogue.get_actions_on(step.use, hosts) if isinstance(step, ActionStep) else ()
    return StepRow(
        position=position,
        name=step.name,
        line=step.line,
        description=_describe_step(step, catalogue, hosts),
        instructions=format_template(step.instructions) if isinstance(step, HumanStep) else "",
        details=details,
        typical_seconds=estimate_step_seconds(step, catalogue, hosts) or None,
        is_duration_assumed=isinstance(step, HumanStep | GateStep) and not step.expected_seconds,
        timeout_seconds=timeout_seconds or None,
        on_failure=ON_FAILURE_LABELS[step.on_failure],
        is_irreversible=is_irreversible(step, actions),
        is_conditional=bool(step.only_if),
    )


def format_template(template: str) -> str:
    """Return a template as a run shows it, with escaped braces undone, but with its placeholders still in place."""
    return str(substitute_known(template, {}))


def _describe_step(step: Step, catalogue: Catalogue, hosts: Collection[str]) -> str:
    if isinstance(step, ActionStep):
        return _describe_action(step, catalogue, hosts)
    if isinstance(step, CheckStep):
        return _describe_provider_check(step.check, catalogue) if step.check.use else "HTTP check"
    if isinstance(step, HumanStep):
        return "Manual step, evidence required" if step.evidence else "Manual step"
    return "Approval step"


def _describe_action(step: ActionStep, catalogue: Catalogue, hosts: Collection[str]) -> str:
    """Return "<providers>: <action title>", or the raw action name (`step.use`) if no provider implements it."""
    provider_actions = catalogue.get_actions_on(step.use, hosts)
    if not provider_actions:
        return step.use
    # Providers' versions of an action can take different parameters, so prefer those that accept the step's.
    compatible = [provider_action for provider_action in provider_actions if _accepts_parameters(provider_action, step)]
    candidates = compatible or provider_actions
    provider_names = " or ".join(dict.fromkeys(provider_action.name for provider_action in candidates))
    return f"{provider_names}: {candidates[0].action.title}"


def _describe_provider_check(check: Check, catalogue: Catalogue) -> str:
    provider_checks = catalogue.get_checks(check.use)
    provider_names = " or ".join(dict.fromkeys(provider_check.provider.name for provider_check in provider_checks))
    return f"{provider_names} check: {provider_checks[0].check.title}" if provider_checks else f"Check: {check.use}"


def _get_step_details(step: Step) -> list[tuple[str, str]]:
    """Return the step's settings as (label, text) pairs. Parameters have the titles that the editor shows."""
    if isinstance(step, HumanStep):
        return [("Changes", step.effect), ("Expected result", step.expect)]
    if not isinstance(step, ActionStep | CheckStep):
        return []
    if isinstance(step, CheckStep) and not step.check.use:
        return [("URL", _describe_http_check(step.check))]
    fields = list_provider_fields(step.check if isinstance(step, CheckStep) else step)
    return [(field.label, field.text or "") for name, field in fields.items() if name != "use"]


def _get_approval_details(step: Step, role_names: Mapping[str, str]) -> list[tuple[str, str]]:
    if step.approvals is None:
        return []
    deadline = f", due within {step.approvals.due_minutes} min" if step.approvals.due_minutes else ""
    return [("Required approvers", format_approvers(step.approvals, role_names) + deadline)]


def _describe_http_check(check: Check) -> str:
    expectations = [f"status {check.status}" if check.status else "any 2xx status"]
    if check.contains:
        expectations.append(f"“{check.contains}” in the response")
    expectations += [f"{name}: {value}" for name, value in check.expected_headers.items()]
    if check.expected_json:
        expectations.append(f"JSON fields {format_literal(check.expected_json)}")
    target = check.path or check.url
    return f"{target}, expects {', '.join(expectations)} within {check.within_seconds}s"


def describe_trigger(trigger: Trigger) -> str:
    """Describe a trigger, such as "Errors spike (error rate above 5 for 10 min)"."""
    condition = trigger.signal.replace("_", " ")
    if trigger.above is not None:
        condition += f" above {trigger.above}"
    if trigger.above_baseline_percent is not None:
        condition += f" {trigger.above_baseline_percent}% above baseline"
    if trigger.for_minutes:
        condition += f" for {trigger.for_minutes} min"
    if trigger.within_minutes:
        condition += f" within {trigger.within_minutes} min"
    condition = condition.strip()
    if trigger.text and condition:
        return f"{trigger.text} ({condition})"
    return trigger.text or condition


def split_values(change: Change) -> list[tuple[str, list[tuple[str, bool]]]]:
    """Return "Before" and "After", each with its value as (text, whether it differs) runs. Empty if either is unset."""
    if not (change.before and change.after):
        return []
    before, after = WORD_RE.findall(change.before), WORD_RE.findall(change.after)
    runs = SequenceMatcher(None, before, after).get_opcodes()
    return [
        ("Before", [("".join(before[start:end]), tag != "equal") for tag, start, end, _, _ in runs if start < end]),
        ("After", [("".join(after[start:end]), tag != "equal") for tag, _, _, start, end in runs if start < end]),
    ]


def build_diff_rows(diff: Difference) -> list[dict[str, object]]:
    """Return the lines of a diff for the `parts/_difference` template. The kind "…" marks omitted lines."""
    return [
        {
            "sign": " " if line.kind == "…" else line.kind,
            "number": line.old_number if line.kind == "-" else line.new_number,
            "text": "…" if line.kind == "…" else line.text,
        }
        for line in diff.lines
    ]


def _accepts_parameters(provider_action: ProviderAction, step: ActionStep) -> bool:
    names = {parameter.name for parameter in provider_action.action.parameters}
    return match_keys(step.parameters, names).keys() <= names
