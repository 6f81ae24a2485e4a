"""The `status` job of a Compose target."""

from __future__ import annotations

from collections.abc import Mapping
from datetime import UTC, datetime
from typing import Any

from rollback_portal.runner.compose.edits import Hold
from rollback_portal.runner.compose.history import History, Release
from rollback_portal.runner.compose.images import ImageName
from rollback_portal.runner.compose.project import Project, ProjectConfig
from rollback_portal.runner.compose.recording import (
    HISTORY_LOCK,
    SWITCH_LOCK,
    detect_partial_deployment,
    record_release,
)
from rollback_portal.runner.compose.release_report import serialise_release
from rollback_portal.runner.compose.rollout import serialise_rollout
from rollback_portal.runner.compose.state import ProjectState
from rollback_portal.runner.compose.status_cache import CachedProject
from rollback_portal.runner.compose.workers import list_workers
from rollback_portal.runner.health_commands import find_health_path
from rollback_portal.runner.system.locks import hold_lock, is_locked
from rollback_portal.text import join_names


def read_status(project: CachedProject, keep_releases: int, *, may_record: bool) -> tuple[ProjectState, dict[str, Any]]:
    """Update the history. Return the state, and a report of the running release, the known releases and any hold.

    A hold is the block that a rollback writes to the Compose override file to pin images.
    """
    context = project.context
    # SWITCH_LOCK is locked during a rollback. Check it before and after the reads, in case one overlaps them.
    was_rolling_back = is_locked(context.state_directory / SWITCH_LOCK)
    state = ProjectState.read(project)
    hold = Hold.read(project)
    local_images = project.list_local_images()
    is_rolling_back = was_rolling_back or is_locked(context.state_directory / SWITCH_LOCK)

    with hold_lock(context.state_directory / HISTORY_LOCK):
        history = History(project)
        state = detect_partial_deployment(history, state, hold)
        if is_rolling_back or not may_record:  # do not record the intermediate state of a rollback
            current = history.find(state.image_ids)
        else:
            current = record_release(history, state, local_images, keep_releases)
        current_reference = current.reference if current else ""
        pending = None  # a release that is configured but not running
        if not is_rolling_back and (current or not state.image_ids):
            pending = _find_pending_release(history, state, current_reference, local_images)
        hold_report = None
        warnings = [*project.warnings, *history.configurations.list_access_warnings()]
        if current and pending and _has_bypassed_hold(history, current, pending, hold):
            warnings.append(
                f"{current.version} was deployed without {hold.path}, whose hold still pins {pending.version}. "
                f"To remove the hold, run “{hold.lift_command}” on the server."
            )
        elif hold.services:  # some services are pinned
            hold_report = _report_hold(project, state, hold, history, local_images)
            if hold.restored_keys and hold_report["blocked_release"] == current_reference:
                hold_report["blocked_release"] = ""  # the files name its images, but with another definition
            if current and not is_rolling_back:
                hold_report["pending_release"] = pending.reference if pending else ""
        history.save(current_reference)
    project.update_cache(state.config.name)

    labels = {image_id: image.label for image_id, image in history.get_images_by_id().items()}
    detail = state.describe(labels)
    if pending:
        detail += f" The project already names {pending.version}, so “docker compose up” would start it."
    if state.image_ids and not current and not is_rolling_back:
        detail += " A change of configuration has reached only some of the containers."
    return state, {
        "current": current_reference,
        "detail": context.mask(detail),
        "problem": "A rollback is in progress." if is_rolling_back else state.problem,
        "is_switching": is_rolling_back,
        "is_starting": bool(current) and not is_rolling_back and state.is_starting,
        "releases": [serialise_release(release, history, local_images) for release in history.list_releases()],
        "configurations": history.configurations.serialise_variables(history.literal_names),
        "warnings": warnings,
        "hold": hold_report,
        "rollout": serialise_rollout(state) if current and not is_rolling_back else {},
        "processes": state.serialise_processes() if current else None,
        "dependencies": state.serialise_dependencies(),
        "workers": list_workers(state, project.proxies) if current else None,
        "health_path": _find_health_path(state, project),
        "role_notes": state.list_role_notes(),
    }


def _find_health_path(state: ProjectState, project: Project) -> str:
    services = [name for name in state.containers if name not in state.data_stores and name not in project.proxies]
    return find_health_path((state.config.services[name].get("healthcheck") or {}).get("test") for name in services)


def _find_pending_release(
    history: History, state: ProjectState, current_reference: str, local_images: Mapping[str, str]
) -> Release | None:
    """Return the release that `docker compose up` would start instead of the current one, if it is in the history."""
    configured_image_ids = _resolve_image_ids(history.project, state.config, local_images)
    configured_release = history.find(configured_image_ids)
    if configured_release and configured_release.reference != current_reference:
        return configured_release
    return None


def _has_bypassed_hold(history: History, current: Release, held: Release, hold: Hold) -> bool:
    """Return whether images from after the hold replaced every held image, as when `-f` omits the hold's file."""
    has_held_image = any(current.image_ids.get(service) == held.image_ids.get(service) for service in hold.services)
    # Omitting the file can also change variables, which makes a new release of the images that were rolled back.
    first_seen_at = min(release.created_at for release in (current, *history.list_matches(current.image_ids)))
    return bool(hold.services) and not has_held_image and first_seen_at > hold.written_at


def _report_hold(
    project: Project, state: ProjectState, hold: Hold, history: History, local_images: Mapping[str, str]
) -> dict[str, str]:
    """Describe a hold: the block in the Compose override file that pins images after a rollback.

    The blocked release is the one that would run without it. It is added to the history for a later roll-forward.
    """
    unpinned_config = project.preview_config(hold.text_without_hold, variables={})
    image_ids = _resolve_image_ids(project, unpinned_config, local_images)
    blocked_release = history.find(image_ids)
    are_all_images_local = all(image_ids.values())
    if blocked_release is None and are_all_images_local:
        names_by_id = {image_id: unpinned_config.get_image(service) for service, image_id in image_ids.items()}
        images_by_id = history.describe_images(names_by_id)
        images = {service: images_by_id[image_id] for service, image_id in image_ids.items()}
        created_at = datetime.now(UTC).isoformat()
        history.recognise(images.values())
        blocked_release = history.find(image_ids) or history.add(images, created_at, has_served=False)
    past_releases = [release for release in history.list_releases() if release.has_served is not False]
    past_images = [image for release in past_releases for image in release.images.values()]
    blocked_names = hold.list_blocked_images(unpinned_config, local_images, state.running_image_ids, past_images)
    blocked_images = ", ".join(blocked_names)
    reason = f"A hold in {hold.path} blocks new images for {', '.join(hold.services)}."
    if hold.restored_keys:
        reason += f" It also overrides the {join_names(hold.restored_keys)} in the Compose file."
    if blocked_images:
        reason += f" The project now names {blocked_images}, which is not running."
    return {
        "since": hold.written_at,
        "reason": project.context.mask(f"{reason} {hold.describe_lifting()}"),
        "blocked_images": project.context.mask(blocked_images),
        "blocked_release": blocked_release.reference if blocked_release else "",
    }


def _resolve_image_ids(project: Project, config: ProjectConfig, local_images: Mapping[str, str]) -> dict[str, str]:
    """Return the ID of the image that each service would start with, or "" if it is not on the server."""
    names = {service: ImageName.parse(config.get_image(service)) for service in project.select_services(config)}
    return {service: local_images.get(name.key, "") for service, name in names.items()}
