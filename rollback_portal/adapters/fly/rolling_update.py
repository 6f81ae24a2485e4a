"""Moves an app's machines to an image one at a time, and halts at the first that does not become healthy."""

from __future__ import annotations

import copy
import time
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import NoReturn

from rollback_portal.adapters.fly import client
from rollback_portal.adapters.fly.machines import PREVIOUS_RELEASE_KEY, Machine, format_machines
from rollback_portal.adapters.fly.releases import App, Image
from rollback_portal.sdk.contract import ConnectionConfig, Outcome, OutcomeKind, ProviderError
from rollback_portal.sdk.http_client import ResponseLostError
from rollback_portal.sdk.outcomes import dig
from rollback_portal.sdk.shared.action_handler import read_prerequisite
from rollback_portal.sdk.shared.hosting import ChangeFailedError, ChangeSender, Goal

HEALTH_TIMEOUT_SECONDS = 180.0
POLL_SECONDS = 1.0
WAIT_SECONDS = 5  # of one long poll


@dataclass
class RollingUpdate:
    """One attempt. It skips machines that already have the image, so a retry resumes."""

    access: ConnectionConfig
    app: App
    goal: Goal
    changes: ChangeSender
    started_at: float = field(default_factory=time.monotonic)
    pending: list[Machine] = field(default_factory=list)

    @property
    def image(self) -> Image:
        """The image to move to."""
        return self.app.images[self.goal.reference]

    def run(self) -> None:
        """Update the outdated machines one at a time, waiting for each restarted machine to become healthy.

        The last machine is not awaited here, because the step's verification does that.
        """
        if not self.app.machines:
            raise ProviderError("The app has no machines that fly deploy manages.")
        outdated = [machine for machine in self.app.machines if self._needs_update(machine)]
        self.pending = sorted(
            outdated,
            key=lambda machine: (
                not machine.is_reachable,  # unreachable machines last
                machine.should_run,  # stopped ones first, so that they can take traffic while others restart
                machine.is_healthy,  # then unhealthy before healthy
                machine.id,
            ),
        )
        up_to_date = [machine for machine in self.app.machines if machine not in outdated and machine.is_reachable]
        awaiting_health = [machine for machine in up_to_date if machine.should_run and not machine.is_healthy]
        while self.pending:
            # Machines that already have the image must be healthy before the next one is restarted.
            while awaiting_health:
                self._wait_until_healthy(awaiting_health.pop())
            machine = self._refresh(self.pending[0])
            updated = self._update(machine)
            self.pending.pop(0)
            if machine.should_run:
                awaiting_health.append(updated)

    def _needs_update(self, machine: Machine) -> bool:
        return not self._has_image(machine) or (machine.has_failed and machine.should_run)

    def _has_image(self, machine: Machine) -> bool:
        return self.app.has_image(machine, self.image)

    def _fetch(self, machine: Machine) -> Machine:
        path = client.build_machines_path(self.access, machine.id)
        return Machine(client.API.read_json(self.access, path, f"Machine {machine}"))

    def _refresh(self, listed: Machine) -> Machine:
        """Read a machine again, because it may have been started, stopped or deployed to in the meantime."""
        self._check_may_continue()
        machine = read_prerequisite(lambda: self._fetch(listed))
        if not machine.is_reachable:
            self._halt(f"Machine {machine} is unreachable. Wait for its host or destroy it, then retry.")
        if machine.image != listed.image or not machine.is_deployed:
            self._halt(f"Machine {machine} was changed outside this run.")
        return machine

    def _update(self, machine: Machine) -> Machine:
        """Switch the machine to the target image, and return its new state."""
        success_message = f"Updated machine {machine} to {self.goal.label}."
        self.changes.attempt.progress.report(f"Updating machine {machine}. Machines left: {len(self.pending)}.")
        try:
            response = self.changes.send(
                "POST",
                client.build_machines_path(self.access, machine.id),
                body={
                    "config": self._build_config(machine),
                    "current_version": machine.payload["instance_id"],
                    "skip_launch": not machine.should_run,
                },
                operation=f"update machine {machine}",
                done=success_message,
                confirms=lambda body: dig(body, "id") == machine.id and dig(body, "instance_id"),
            )
        except ResponseLostError:
            # After a lost response, the rollback engine can only check whether the whole rollout has finished. That
            # works for the last machine. For any other, check here whether the update took effect.
            updated = self._find_update(machine) if len(self.pending) > 1 else None
            if updated is None:
                raise
            self.changes.completed.append(success_message)
            return updated
        return Machine(response.json())

    def _find_update(self, before: Machine) -> Machine | None:
        """Return the machine if an update is known to have taken effect."""
        try:
            machine = self._fetch(before)
        except ProviderError:
            return None  # the caller reports the outcome as unknown
        is_replaced = machine.payload.get("instance_id") != before.payload["instance_id"]
        return machine if is_replaced and self._has_image(machine) else None

    def _build_config(self, machine: Machine) -> Mapping[str, object]:
        """Return the whole config with the image replaced. Fly.io drops any field that an update leaves out."""
        metadata = dict(machine.metadata)
        if not self._has_image(machine):
            # Record the release that it ran, so that a retry can tell where a partial update started.
            metadata[PREVIOUS_RELEASE_KEY] = self.app.references[machine.id]
        if self.image.releases:
            latest_release = self.image.releases[-1]
            metadata.update(fly_release_id=latest_release["id"], fly_release_version=str(latest_release["version"]))
        config = copy.deepcopy(dict(machine.config))
        config.update(image=self.image.pinned_name, metadata=metadata)
        # Containers and `files` entries can name the machine's image too. Sidecar images are left unchanged.
        containers = config.get("containers") or []
        for container in containers:
            if _is_main_image(machine, container.get("image")):
                container["image"] = self.image.pinned_name
        for machine_or_container in (config, *containers):
            for file in machine_or_container.get("files") or []:
                if _is_main_image(machine, file.get("image_config")):
                    file["image_config"] = self.image.pinned_name
        return config

    def _wait_until_healthy(self, updated: Machine) -> None:
        deadline = time.monotonic() + updated.grace_seconds + HEALTH_TIMEOUT_SECONDS
        while True:
            machine = read_prerequisite(lambda: self._poll(updated))
            if self._has_image(machine) and machine.is_healthy:
                return
            # Each update creates a new instance ID, so this ignores a failure from before the update.
            if machine.has_failed and machine.payload["instance_id"] == updated.payload["instance_id"]:
                self._halt(f"Machine {machine} failed to start {self.goal.label}. See its logs in Fly.io.")
            if time.monotonic() >= deadline:
                self._halt(f"Machine {machine} did not become healthy on {self.goal.label} in time. See its checks.")
            self._check_may_continue()
            self.changes.attempt.progress.report(f"Waiting for machine {machine} to pass its checks.")
            time.sleep(POLL_SECONDS)

    def _poll(self, updated: Machine) -> Machine:
        """Wait briefly for the new instance to start, then read the machine, even if the wait timed out."""
        query = {"instance_id": updated.payload["instance_id"], "state": "started", "timeout": WAIT_SECONDS}
        client.API.read(self.access, f"{client.build_machines_path(self.access, updated.id)}/wait", query)
        return self._fetch(updated)

    def _check_may_continue(self) -> None:
        attempt = self.changes.attempt
        if reason := attempt.progress.get_stop_reason():
            self._halt(reason, OutcomeKind.RETRY_LATER)
        if time.monotonic() - self.started_at >= attempt.deadline_seconds:
            self._halt("The attempt reached its time limit. The next one resumes.", OutcomeKind.RETRY_LATER)

    def _halt(self, reason: str, kind: OutcomeKind = OutcomeKind.REJECTED) -> NoReturn:
        is_retryable = kind is OutcomeKind.RETRY_LATER
        message = f"{reason} Not updated: {format_machines(self.pending)}."
        partial = bool(self.changes.completed)
        raise ChangeFailedError(
            Outcome(kind, message, retryable=is_retryable, needs_operator=not is_retryable, partial=partial)
        )


def _is_main_image(machine: Machine, image: str | None) -> bool:
    """Return True for the machine's own image, unlike a sidecar's. Cloning adds a digest only to the machine's."""
    return image in (machine.image, machine.image_name)
