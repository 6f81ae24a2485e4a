"""Formats a plan for display: its releases, impact, data loss, steps and undo options."""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta, tzinfo
from typing import Any

from apps.approvals.rules import format_approvers
from apps.playbooks.printing import instructions_to_text
from apps.providers import registry
from apps.rollbacks.planning import schema_compatibility
from apps.rollbacks.planning.database_steps import can_write_data, find_restore_step
from apps.rollbacks.planning.effects import format_moment, get_traits, list_switch_steps
from apps.rollbacks.planning.plan_types import CheckSpec, PlanDocument, PreviewSpec, SchemaVerdictSpec, StepSpec
from apps.rollbacks.states import StepKind
from rollback_portal.sdk.durations import format_duration

UTC_TIME_RE = re.compile(r"(\d{4}-[01]\d-[0-3]\d [0-2]\d:[0-5]\d(?::[0-5]\d)?) UTC")


@dataclass(frozen=True)
class DatabaseImpact:
    """A plan's effect on the database. `mark` is a state of the "finding" marks."""

    mark: str
    label: str


DATABASE_NOT_CHANGED = DatabaseImpact("ok", "Not changed")
DATABASE_COMPATIBLE = DatabaseImpact("ok", "Compatible")
DATABASE_RESTORED = DatabaseImpact("warn", "Restored")
NO_DATABASE = DatabaseImpact("ok", "Recorded as having none")
DATABASE_AT_RISK = DatabaseImpact("warn", "May be incompatible with the target")


def find_schema_verdict(plan: PlanDocument) -> SchemaVerdictSpec | None:
    """Return the verdict on the target if the plan switches to it, or might and there is evidence."""
    has_own_target = plan["previous"] is None or plan["previous"]["id"] != plan["target"]["id"]
    has_untargeted_switch = any(step.get("is_untargeted_switch") for step in plan["steps"])
    is_relevant = list_switch_steps(plan) or ((has_own_target or has_untargeted_switch) and "schema" in plan)
    return schema_compatibility.get_plan_verdict(plan) if is_relevant else None


def describe_database_impact(plan: PlanDocument) -> DatabaseImpact:
    """Return the plan's most serious effect on the database."""
    if find_restore_step(plan["steps"]):
        return DATABASE_RESTORED
    if any(get_traits(step).overwrites_data for step in plan["steps"]):
        return DatabaseImpact("warn", "Overwritten by this plan")

    verdict = find_schema_verdict(plan)
    may_write_data = any(can_write_data(step) for step in plan["steps"])
    if verdict:
        compatibility = verdict["fit"]  # of the target release's code with the current schema
        if compatibility == schema_compatibility.Compatibility.UNKNOWN:
            label = "Migrations unknown, data may be changed" if may_write_data else "Migrations unknown"
            return DatabaseImpact("unknown", label)
        has_schema_changed = bool(verdict["migrations"] or verdict.get("changes"))
        if has_schema_changed:
            has_unresolved_incompatibility = not verdict["met"]
            if has_unresolved_incompatibility:
                return DATABASE_AT_RISK
            if compatibility == schema_compatibility.Compatibility.SAFE and not may_write_data:
                return DATABASE_COMPATIBLE
            return DatabaseImpact("warn", "Changed by this plan")
        if "schema" in plan and not may_write_data:  # only a verdict that rests on evidence is stored
            return NO_DATABASE if verdict.get("has_no_database") else DATABASE_COMPATIBLE
    return DatabaseImpact("warn", "May be changed") if may_write_data else DATABASE_NOT_CHANGED


def build_plan_row(spec: StepSpec, role_labels: Mapping[str, str]) -> dict[str, Any]:
    """Return one row of the plan table that approvers review."""
    return {
        "position": spec["position"],
        "name": spec["name"],
        "detail": describe_step(spec),
        "unavailable_reason": spec.get("unavailable_reason", ""),
        "changes": spec.get("changes", ""),
        "expect": spec.get("expect", ""),
        "by": get_executor_name(spec),
        "risk": spec.get("risk", "safe"),
        "usual": spec["usual_seconds"],  # typical duration
        "limit": spec["gives_up_seconds"],  # timeout
        "undo": spec.get("undo") or NO_UNDO_LABELS.get(spec["kind"], "Read-only"),
        "first": format_step_approvers(spec, role_labels),  # who must approve before the step runs
        "final": is_irreversible(spec) and not spec.get("repairs_schema") and not find_restore_step([spec]),
        "on_failure": spec["on_failure"],
    }


NO_UNDO_LABELS = {StepKind.MANUAL: "Manual step", StepKind.GATE: "No changes"}


def format_step_approvers(spec: StepSpec, role_labels: Mapping[str, str]) -> str:
    """Return who must approve before the step starts, or "" if it needs no approval."""
    return format_approvers(spec["approvals"], role_labels) if spec.get("approvals") else ""


def as_sentence(text: str) -> str:
    """Add a full stop to user input if needed, so that another sentence can follow it."""
    text = text.strip()
    return text if not text or text.endswith((".", "!", "?", "…")) else f"{text}."


def get_executor_name(spec: StepSpec) -> str:
    """Return the name of the provider, or a label for a check, gate or manual step."""
    if spec.get("provider") and spec["kind"] != StepKind.MANUAL:
        return registry.get_provider(spec["provider"]).name
    return {StepKind.CHECK: "Portal", StepKind.GATE: "Approvers"}.get(spec["kind"], "Manual")


def describe_step(spec: StepSpec) -> str:
    """Describe exactly what a step requests, in one line."""
    if spec["kind"] == StepKind.CHECK:
        return _describe_check(spec)
    if spec["kind"] == StepKind.MANUAL:
        return instructions_to_text(spec["instructions"])
    if spec["kind"] == StepKind.GATE:
        return "The run waits for approval"
    if spec.get("promotes_build"):
        return "Waits for the build of this run's commit, checks the deploy gate, and sends all traffic to that build"
    if spec.get("repairs_schema"):
        return str(spec["parameters"]["script"])
    if message_fields := spec.get("preview"):  # only for a step that sends a message, rendered at planning time
        return " · ".join(_format_message_field(name, value) for name, value in message_fields.items() if value)
    return " · ".join(f"{name} {_format_parameter(value)}" for name, value in spec["parameters"].items())


def _format_message_field(name: str, value: object) -> str:
    return f"“{value}”" if len(str(value)) > 20 else f"{name} {value}"


def _describe_check(spec: StepSpec) -> str:
    describe = _describe_provider_check if spec.get("provider") else _describe_url_check
    description = describe(spec["check"])
    if hold_seconds := spec.get("holds_seconds"):
        return f"{description}, sustained for {format_duration(timedelta(seconds=hold_seconds))}"
    return description


def _describe_url_check(check: CheckSpec) -> str:
    threshold_text = f"error rate must not exceed {check['failing_percent']:g}%" if "failing_percent" in check else ""
    url = check.get("path") or check.get("url")
    if not url:
        return f"Poll the public URL: {threshold_text}"
    expected_status = check.get("status", "a success status")
    description = f"{check.get('method', 'GET')} {url} must return {expected_status}"
    return f"{description}; {threshold_text}" if threshold_text else description


def _describe_provider_check(check: CheckSpec) -> str:
    """Describe a provider check: "Error rate over 5 min, below 1%", "Health · part api"."""
    parameters = check["parameters"]
    summary = check["title"]
    if "window_minutes" in parameters:
        summary += f" over {parameters['window_minutes']} min"
    unit = "%" if check["unit"] == "%" else f" {check['unit']}"
    bounds = [bound for bound in ("below", "above") if parameters.get(bound) is not None]
    for bound in bounds:
        summary += f", {bound} {parameters[bound]}{unit}"

    described_names = {"window_minutes", *bounds}
    for name, value in parameters.items():
        if name not in described_names:
            label = name.replace("_", " ")
            summary += f" · {label} {_format_parameter(value)}"
    return summary


def _format_parameter(value: object) -> str:
    if isinstance(value, Mapping):
        return ", ".join(
            f"{name.replace('_', ' ')} {_format_parameter(nested_value)}" for name, nested_value in value.items()
        )
    return ", ".join(map(str, value)) if isinstance(value, list) else str(value)


def list_exit_options(plan: PlanDocument) -> list[dict[str, str]]:
    """Describe until when the change can be cancelled and undone, and what happens on failure."""
    irreversible_steps = [step for step in plan["steps"] if is_irreversible(step)]
    lines = []
    if irreversible_steps:
        first_position = irreversible_steps[0]["position"]
        text = "you can cancel and undo completed steps."
        lines.append(_build_exit_option("pause", f"Before step {first_position}", text))
        for step in irreversible_steps:
            lines.append(_build_exit_option("lock", f"From step {step['position']}", _describe_irreversible_step(step)))
        for step in irreversible_steps:
            if _is_uninterruptible(step):
                lines.append(_build_exit_option("lock", f"Step {step['position']}", _describe_uninterruptible(step)))
    else:
        text = "you can cancel. The current step finishes first, and completed steps can be undone."
        lines.append(_build_exit_option("pause", "At any time", text))

    failure_text = "the run stops at that step and you decide how to proceed."
    lines.append(_build_exit_option("circle-x", "If a step fails", failure_text))
    for step in plan["steps"]:
        if toggle_name := step.get("turns_off"):
            cleanup_text = f"step {step['position']} disables “{toggle_name}”, even if the run fails or is cancelled."
            lines.append(_build_exit_option("zap", "In all cases", cleanup_text))
    return lines


def build_stage_rows(plan: PlanDocument) -> list[dict[str, object]]:
    """Return the plan's follow-up stages and their checks. Times are in seconds from the end of the run."""
    return [
        {
            "title": stage["title"],
            "from": stage["from_minutes"] * 60,
            "until": stage["until_minutes"] * 60,
            "checks": ", ".join(check["name"] for check in stage["checks"]),
        }
        for stage in plan.get("verification", [])
    ]


def is_irreversible(spec: StepSpec) -> bool:
    """Return True if the plan step is destructive or declares a loss."""
    return spec.get("risk") == "destructive" or bool(list_step_losses(spec))


def list_step_losses(spec: StepSpec) -> list[str]:
    """Return the descriptions of the data that a step would lose."""
    losses = list(spec.get("losses", []))
    if provider_loss_previews := spec.get("airlock"):  # what the provider reports that this very step would lose
        losses += [preview["loses"] for preview in provider_loss_previews.values()]
    elif generic_loss := spec.get("lost"):  # the action's standard warning
        losses.append(str(generic_loss))
    return list(dict.fromkeys(losses))  # deduplicate, preserving order


def list_destructive_previews(plan: PlanDocument) -> list[dict[str, Any]]:
    """Return the display context of each provider's preview of the data that a step would destroy.

    A step stores its previews under "airlock", keyed by the item that it changes (`part`), which may be unnamed.
    """
    return [
        {
            **preview,
            "position": spec["position"],
            "name": f"{spec['name']}, {part}" if part else spec["name"],
            "by": registry.get_provider(spec["provider"]).name,
            "window": _get_loss_window_seconds(preview),
            "can_undo": find_restore_step([spec]) is not None,
            "interruptible": spec["interruptible"],
            "support": registry.get_provider(spec["provider"]).support,
        }
        for spec in plan["steps"]
        for part, preview in sorted(spec.get("airlock", {}).items())
    ]


def localise_loss_previews(steps: Iterable[StepSpec], zone: tzinfo) -> None:
    """Rewrite the UTC times in the providers' descriptions of data loss in `zone`, in which the title has them."""
    if not datetime.now(zone).utcoffset():
        return

    def localise(match: re.Match[str]) -> str:
        return format_moment(datetime.fromisoformat(match[1]).replace(tzinfo=UTC), zone)

    for step in steps:
        for preview in step.get("airlock", {}).values():
            preview["loses"] = UTC_TIME_RE.sub(localise, preview["loses"])


def _get_loss_window_seconds(preview: PreviewSpec) -> float | None:
    if not (preview["lost_from"] and preview["lost_until"]):
        return None
    lost_until = datetime.fromisoformat(preview["lost_until"])
    lost_from = datetime.fromisoformat(preview["lost_from"])
    return (lost_until - lost_from).total_seconds()


def _describe_irreversible_step(spec: StepSpec) -> str:
    if spec.get("repairs_schema"):
        return "the schema repair remains until you undo it manually."
    if find_restore_step([spec]):
        return "cancelling does not bring the database back. Undo does, and needs another approval."
    losses_text = " ".join(as_sentence(loss) for loss in list_step_losses(spec)) or "Deleted data cannot be recovered."
    return f"changes cannot be undone. {losses_text} You can still roll forward."


def _is_uninterruptible(spec: StepSpec) -> bool:
    return not spec.get("interruptible", True)


def _describe_uninterruptible(spec: StepSpec) -> str:
    return (
        f"cannot be interrupted once sent to {get_executor_name(spec)}. A pause or cancellation takes effect "
        "after it finishes."
    )


def _build_exit_option(icon: str, fact: str, text: str) -> dict[str, str]:
    return {"icon": icon, "fact": fact, "text": text}
