"""Simulated restores: the project status over time, and its contents once the restore finishes."""

from typing import Any

from apps.providers.simulation.world import State, World

Project = dict[str, Any]


def start_restore(
    world: World, project: Project, kind: str, target_ms: int, history: list[dict[str, Any]] | None = None
) -> None:
    """Start a restore to `target_ms`. For a restore point, `history` is the content that it saved."""
    settings: State = world.settings("supabase")
    start_ms = world.now_ms() + int(settings["begins_after_seconds"] * 1000)
    content = history if history is not None else [entry for entry in project["history"] if entry["at"] <= target_ms]
    project["restore"] = {
        "kind": kind,
        "begins": start_ms,
        "ends": start_ms + int(settings["restore_seconds"] * 1000),
        "how": settings["restore_ends"],
        "history": content,
        "done": False,
    }
    project["restores"] += 1


def get_project_status(world: World, project: Project) -> str:
    """Return the project's status at the current simulator time."""
    if forced_status := world.settings("supabase")["status"]:
        return str(forced_status)
    job, now = project["restore"], world.now_ms()
    if not job or now < job["begins"]:
        return str(project["status"])
    if job["how"] == "never" or now < job["ends"]:
        return "RESTORING"
    return "RESTORE_FAILED" if job["how"] == "failed" else str(project["status"])


def apply_finished_restore(project: Project, now_ms: int) -> None:
    """Replace the project's contents if its restore has finished successfully."""
    job = project["restore"]
    if job and job["how"] == "well" and not job["done"] and now_ms >= job["ends"]:
        project["history"], job["done"] = job["history"], True
