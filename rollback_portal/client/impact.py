"""Formats what a rollback affects: the commits that it removes, and the services that depend on its service."""

from __future__ import annotations

from collections.abc import Iterator

from rollback_portal.client.resources import CodeChanges, DependentService, GroupMember, Rollback, SchemaRepair
from rollback_portal.client.terminal import format_time, sanitise

MAX_LISTED_CHANGES = 10  # per direction


def format_effects(run: Rollback | GroupMember) -> str:
    """Return what the run does, or "" if its target names it, as for a release switch."""
    effects = run["planned_effects"]
    if effects and effects[0]["kind"] == "release":
        return ""
    main_effects = [effect for effect in effects if effect["kind"] != "other"] or effects
    return ". ".join(effect["summary"] for effect in main_effects) or "Make no changes"


def iter_impact_lines(rollback: Rollback) -> Iterator[str]:
    """Yield what preceded the failure, the code changes, dependent services and schema repair, if reported."""
    if recent_changes := rollback.get("recent_changes"):
        yield "Changes before the failure:"
        for change in recent_changes["changes"]:
            yield sanitise(f"  {format_time(change['at'])}  {change['kind']}: {change['text']}")
        yield from (sanitise(f"  ?  {unknown['kind']}: {unknown['text']}") for unknown in recent_changes["unknowns"])
    if trial := rollback.get("target_trial"):
        yield sanitise(f"Target trial: {trial['summary']}")
    if code_changes := rollback.get("code_changes"):
        yield from map(sanitise, _iter_code_change_lines(code_changes))
    if dependents := rollback.get("dependent_services"):
        dependent_names = ", ".join(_format_dependent(dependent) for dependent in dependents)
        yield sanitise(f"Dependent services: {dependent_names}")
    if repair := _get_repair(rollback):
        yield from map(sanitise, repair["obstacles"])
        if repair["sql"]:
            usage = "Not in this plan. Run it manually or, if SQL scripts are enabled, propose with --repair-schema"
            heading = f"Step {repair['step']} runs it" if repair["step"] else usage
            yield sanitise(f"Schema repair: {repair['summary']}\n{heading}:\n{repair['sql']}")
    if (verdict := rollback.get("schema")) and (history := verdict.get("history_repair")):
        yield sanitise(f"History repair: {history['summary']}\nRun it manually at the switch:\n{history['sql']}")
        yield sanitise(f"Restore the history before newer code starts, or it reruns migrations:\n{history['undo_sql']}")


def iter_repair_undo_lines(rollback: Rollback) -> Iterator[str]:
    """Yield where to find the undo SQL, if the run has applied a schema repair."""
    repair = _get_repair(rollback)
    if repair and any(
        step["position"] == repair["step"] and step["state"] == "succeeded" for step in rollback["steps"]
    ):
        yield "!   The database schema was repaired. Before you deploy the fix, read how to undo that:"
        yield f"{rollback['html_url']}#schema"


def _get_repair(rollback: Rollback) -> SchemaRepair | None:
    verdict = rollback.get("schema")
    return verdict.get("repair") if verdict else None


def iter_plan_lines(rollback: Rollback) -> Iterator[str]:
    """Yield a rollback's steps, its warnings, and what the team's next actions do."""
    for step in rollback["steps"]:
        yield f"{step['position']:2}  {step['name']}"
    for finding in rollback.get("findings", ()):
        if finding["level"] != "ok" and finding.get("code") != "next_action":
            yield f"!   {finding['text']}"
    yield from iter_next_action_lines(rollback)


def iter_next_action_lines(rollback: Rollback) -> Iterator[str]:
    """Yield what deploying, changing a secret and scaling up do after the rollback."""
    for note in rollback["next_actions"]:
        symbol = "!" if note["is_warning"] else "-"
        yield f"{symbol}   {sanitise(note['text'])}"


def _iter_code_change_lines(code_changes: CodeChanges) -> Iterator[str]:
    """Yield the summary, then the pull requests or, if there are none, the commits."""
    yield f"Code changes: {code_changes['summary']}"
    for sign, commit_range in (("-", code_changes["removed"]), ("+", code_changes["added"])):
        if not commit_range or not commit_range["total"]:
            continue
        entries = commit_range["pull_requests"] or commit_range["commits"]
        for entry in entries[:MAX_LISTED_CHANGES]:
            label = entry.get("reference") or entry["sha"][:7]  # a pull request's reference or a commit's short hash
            author = entry["author"] or "unknown author"
            yield f"  {sign} {label}  {entry['title']} ({author})"
        if len(entries) > MAX_LISTED_CHANGES:
            yield f"  {sign} …"
        if commit_range["url"]:
            yield f"  {commit_range['url']}"


def _format_dependent(dependent: DependentService) -> str:
    if dependent["direct"]:
        return dependent["service"]
    path = f"through {dependent['via']}" if dependent["via"] else "indirectly"
    return f"{dependent['service']} ({path})"
