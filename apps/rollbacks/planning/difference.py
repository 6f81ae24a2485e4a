"""Compares two plans: a summary in sentences, followed by a line diff of their JSON."""

from __future__ import annotations

import difflib
import json
from collections.abc import Iterator, Mapping

from apps.approvals.outdated_requests import get_effective_terms
from apps.rollbacks.models import Plan
from apps.rollbacks.planning.formatting import as_sentence
from apps.rollbacks.planning.plan_types import PlanDocument, parse_plan


def compare_plans(before: Plan | None, after: Plan) -> dict[str, object]:
    """Return a summary of the differences and the lines of a diff, as context for `parts/_difference.html`.

    Each summary sentence has a headline ("fact") and a detail ("text"). Without `before`, there is only a notice.
    """
    if before is None:
        return {
            "sentences": [
                {"fact": "The plan you reviewed is no longer available.", "text": "Review the current plan."}
            ],
            "lines": [],
        }
    old_plan = parse_plan(before.canonical)
    new_plan = parse_plan(after.canonical)
    sentences = list(_summarise_changes(old_plan, new_plan))
    if not sentences:
        sentences = [{"fact": "The steps are unchanged.", "text": "The provider state or the environment has changed."}]
    return {"sentences": sentences, "lines": list(_iter_diff_lines(old_plan, new_plan))}


def _summarise_changes(old_plan: PlanDocument, new_plan: PlanDocument) -> Iterator[dict[str, str]]:
    """Yield a headline ("fact") and a detail ("text") for each difference between the plans."""
    releases: list[tuple[str, Mapping[str, object], Mapping[str, object]]] = [
        ("Target release:", old_plan["target"], new_plan["target"]),
        ("Current release:", old_plan["previous"] or {}, new_plan["previous"] or {}),
    ]
    for label, old_release, new_release in releases:
        if old_release.get("reference") != new_release.get("reference"):
            yield {
                "fact": f"{label} {new_release.get('version', 'none')}",
                "text": f"was {old_release.get('version', 'none')}",
            }

    old_steps = _index_steps(old_plan)
    new_steps = _index_steps(new_plan)
    for position in sorted({*old_steps, *new_steps}):
        yield from _describe_step_change(position, old_steps.get(position), new_steps.get(position))

    if old_plan["losses"] != new_plan["losses"]:
        yield {
            "fact": "Data loss changed.",
            "text": " ".join(map(as_sentence, new_plan["losses"])) or "The plan now lists no data loss.",
        }
    if old_plan.get("risks") != new_plan.get("risks"):
        risks_text = " ".join(new_plan.get("risks", ()))
        yield {"fact": "Risks changed.", "text": risks_text or "No risks need acceptance now."}
    if get_effective_terms(old_plan["approvals"]) != get_effective_terms(new_plan["approvals"]):
        yield {"fact": "Required approvers changed.", "text": ""}


def _index_steps(plan: PlanDocument) -> dict[int, dict[str, object]]:
    """Return the steps by position, without the display text of their approval rules."""
    return {
        step["position"]: {**step, "approvals": get_effective_terms(step.get("approvals") or {})}
        for step in plan["steps"]
    }


def _describe_step_change(
    position: int, old_step: dict[str, object] | None, new_step: dict[str, object] | None
) -> Iterator[dict[str, str]]:
    """Yield a headline ("fact") and a detail ("text") if the step was added, removed or changed."""
    if old_step is None and new_step is not None:
        yield {"fact": f"Step {position} added:", "text": str(new_step["name"])}
    elif new_step is None and old_step is not None:
        yield {"fact": f"Step {position} removed:", "text": str(old_step["name"])}
    elif old_step and new_step and old_step != new_step:
        all_keys = sorted({*old_step, *new_step})
        changed_keys = [key for key in all_keys if old_step.get(key) != new_step.get(key)]
        # The baseline is the provider state that was observed during planning.
        change_text = "provider state" if changed_keys == ["baseline"] else ", ".join(changed_keys)
        yield {"fact": f"Step {position} changed:", "text": f"{new_step['name']} ({change_text})"}


def _iter_diff_lines(old_plan: PlanDocument, new_plan: PlanDocument) -> Iterator[dict[str, object]]:
    """Yield the lines of a unified diff of the plans' JSON, numbered as in the new plan."""
    old_lines = json.dumps(old_plan, indent=1, sort_keys=True, ensure_ascii=False).splitlines()
    new_lines = json.dumps(new_plan, indent=1, sort_keys=True, ensure_ascii=False).splitlines()
    line_number = 0
    for line in difflib.unified_diff(old_lines, new_lines, lineterm="", n=2):
        if line.startswith(("---", "+++")):
            continue
        if line.startswith("@@"):
            # Hunk header: "@@ -old_start,count +new_start,count @@".
            _, _old_range, new_range, _ = line.split()
            new_start, _, _line_count = new_range.removeprefix("+").partition(",")
            line_number = int(new_start) - 1
            continue
        is_removed = line.startswith("-")
        if not is_removed:
            line_number += 1
        yield {"sign": line[0], "number": "" if is_removed else line_number, "text": line[1:]}
