"""Records the running release in a project's history."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace

from rollback_portal.runner.compose.edits import Hold
from rollback_portal.runner.compose.history import History, Release
from rollback_portal.runner.compose.image_identity import locate_images
from rollback_portal.runner.compose.image_protection import protect_images
from rollback_portal.runner.compose.job_volumes import JobVolumeRecords
from rollback_portal.runner.compose.project import Project
from rollback_portal.runner.compose.state import ProjectState
from rollback_portal.runner.system.locks import hold_lock, is_locked

HISTORY_LOCK, SWITCH_LOCK = "history.lock", "switch.lock"  # files, because a local rollback is another process


def record_release(
    history: History, state: ProjectState, local_images: Mapping[str, str], keep_releases: int
) -> Release | None:
    """Add the running release to the history, update its health, and return it.

    While the containers are in an intermediate state, only look the release up, which may return None.
    """
    if is_locked(history.project.context.state_directory / SWITCH_LOCK):
        return history.find(state.image_ids)
    history.definitions.observe(state)
    JobVolumeRecords(history.project).observe(state)
    was_history_empty = not history.releases
    release = history.record(state) if state.image_ids else None  # else containers are missing or mixed
    if release:
        history.definitions.assign(release.reference, state)
        if state.problem:
            history.mark_unhealthy(release)
        else:
            history.mark_served(release)
        if was_history_empty:  # on first use, offer the older images on this host as rollback targets
            history.add_older_local_images(release, local_images)
    locate_images(history, state, local_images)
    protect_images(history, state.running_image_ids, keep_releases, local_images)
    return history.releases[release.reference] if release else None


def refresh_history(project: Project, keep_releases: int) -> tuple[ProjectState, History, str]:
    """Record the running release. Return the state, the history and that release's reference, if it has one."""
    state = ProjectState.read(project)
    with hold_lock(project.context.state_directory / HISTORY_LOCK):
        history = History(project)
        state = detect_partial_deployment(history, state, Hold.read(project))
        current = record_release(history, state, project.list_local_images(), keep_releases)
        current_reference = current.reference if current else ""
        history.save(current_reference)
    return state, history, current_reference


def detect_partial_deployment(history: History, state: ProjectState, hold: Hold) -> ProjectState:
    """Return the state, with the configuration that would apply if no images were pinned (`hold`).

    Pins can hide that services normally share an image. With that configuration, the state can report a deployment
    that updated only some of them. It is not needed if nothing is pinned or a known release is running.
    """
    if not hold.services or history.find(state.image_ids):
        return state
    config_without_hold = history.project.preview_config(hold.text_without_hold, variables={})
    services_defined_only_by_hold = state.containers.keys() - config_without_hold.services.keys()
    if services_defined_only_by_hold:
        return state
    return replace(state, config_without_hold=config_without_hold)
