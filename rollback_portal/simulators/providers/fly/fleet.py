"""The simulated app's machines. Each has its own image; a rollout made outside the Machines API moves them all."""

from __future__ import annotations

import copy
import hashlib

from rollback_portal.simulators.server.world import State
from rollback_portal.simulators.shared.hosted_app import APP_NAME, HostedApp, Record, RolloutStatus
from rollback_portal.simulators.shared.timestamps import format_iso_millis

REGISTRY = "registry.fly.io"


def format_image(release: Record) -> str:
    """Return the name of a release's image."""
    return f"{REGISTRY}/{APP_NAME}:{release['version']}"


def format_release_id(release: Record) -> str:
    """Return the ID of a release."""
    return f"rel_{release['number']:016d}"


def add_machine(state: State, *, is_running: bool, metadata: Record | None = None) -> None:
    """Add a machine without an image. Its rollout number 0 marks it as outdated, so `Fleet` gives it the latest one."""
    config = {
        "env": {"API_KEY": state["releases"][-1]["variables"]["API_KEY"]},
        "guest": {"cpu_kind": "shared", "cpus": 1, "memory_mb": 512},
        "metadata": {"fly_platform_version": "v2", "fly_process_group": "app", **(metadata or {})},
        "services": [{"protocol": "tcp", "internal_port": 8080, "autostart": True}],
        "checks": {"alive": {"type": "tcp", "port": 8080}},
    }
    machine_id = f"e28650000000{len(state['machines']) + 1:02d}"
    state["machines"].append(
        {"id": machine_id, "is_running": is_running, "config": config, "instance": 0, "rollout": 0, "overrides": {}}
    )


def _build_config(machine: Record, release: Record) -> Record:
    """Return the machine's config as `fly deploy` writes it for a release."""
    metadata = {**machine["config"]["metadata"], "fly_release_id": format_release_id(release)}
    return {**machine["config"], "image": format_image(release), "metadata": metadata}


class Fleet:
    """A view of the machines at the current simulated time."""

    def __init__(self, app: HostedApp) -> None:
        """Load the app's machines, and bring any that are outdated up to the latest successful rollout."""
        self.app = app
        self.machines: list[Record] = app.state["machines"]
        # Rollouts are newest first. Failed ones are ignored: they fail in Fly.io's release command, which runs before
        # any machine is updated.
        latest = next(rollout for rollout in app.rollouts if rollout["result"] == RolloutStatus.SUCCEEDED)
        cancelled = {rollout["number"] for rollout in app.rollouts if rollout["result"] == RolloutStatus.CANCELLED}
        for machine in self.machines:
            if machine["rollout"] < latest["number"] or machine["rollout"] in cancelled:
                config = _build_config(machine, app.get_release(latest["release"]))
                self._replace(machine, config, latest["release"], ready_at=latest["ends"])
                machine.update(rollout=latest["number"], has_failed=False)

    def find_release(self, image: str) -> Record | None:
        """Return the release whose image this is, if the registry still has it."""
        name, _, digest = image.partition("@")
        for release in self.app.releases:
            digest_matches = not digest or digest == release["digest"]
            if release["available"] and name == format_image(release) and digest_matches:
                return release
        return None

    def update(self, machine: Record, config: Record, release: Record, *, is_running: bool) -> None:
        """Replace a machine's config. Once every machine has the release, add a rollout to the app's history."""
        app = self.app
        self._replace(machine, config, release["number"], ready_at=app.now + app.settings["rollout_seconds"])
        should_fail = app.state.get("fails_next_rollout", False)  # one-shot fault injection
        machine.update(is_running=is_running, has_failed=is_running and should_fail)
        if all(other["release"] == release["number"] for other in self.machines):
            traffic_percent_by_release = {release["number"]: 100}
            rollout = app.start_rollout(traffic_percent_by_release)  # also clears `fails_next_rollout`
            for other in self.machines:
                other["rollout"] = rollout["number"]
        elif machine["has_failed"]:
            del app.state["fails_next_rollout"]

    def restart(self) -> None:
        """Restart each machine with its own image and the latest release's ID, as `fly secrets set` does."""
        for machine in self.machines:
            machine["config"]["metadata"]["fly_release_id"] = format_release_id(self.app.releases[0])
            self._replace(machine, machine["config"], machine["release"], ready_at=self.app.now)

    def scale_up(self, group: str = "app") -> None:
        """Add a machine as `fly scale count` does: a copy of one in the group, or else from the latest release."""
        peers = [machine for machine in self.machines if machine["config"]["metadata"]["fly_process_group"] == group]
        add_machine(self.app.state, is_running=True, metadata={"fly_process_group": group})
        machine = self.machines[-1]
        machine.update(rollout=self.machines[0]["rollout"], has_failed=False)
        if peers:
            self._replace(machine, copy.deepcopy(peers[0]["config"]), peers[0]["release"], ready_at=self.app.now)
        else:
            latest = self.app.releases[0]
            self._replace(machine, _build_config(machine, latest), latest["number"], ready_at=self.app.now)

    def get_traffic(self) -> dict[int, float]:
        """Return each release's share of the started machines, or the last rollout's shares if none has started."""
        numbers = [machine["release"] for machine in self.machines if self.get_state(machine) == "started"]
        return {number: 100 * numbers.count(number) / len(numbers) for number in numbers} or self.app.serving

    def get_state(self, machine: Record) -> str:
        """Return the machine's state in Fly.io's terms."""
        if not machine["is_running"]:
            return "stopped"
        if machine["ready_at"] > self.app.now:
            return "replacing"
        return "failed" if machine["has_failed"] else "started"

    def serialize(self, machine: Record) -> Record:
        """Return the machine as the Machines API shows it."""
        release = self.app.get_release(machine["release"])
        state = self.get_state(machine)
        is_passing = state == "started" and release["version"] not in self.app.settings["failing_checks"]
        digest = release["digest"]
        if self.app.settings["multi_platform"]:  # the machine reports its platform's digest, so derive a different one
            digest = f"sha256:{hashlib.sha256(digest.encode()).hexdigest()}"
        return {
            "id": machine["id"],
            "instance_id": f"{machine['id']}-{machine['instance']}",
            "region": "ams",
            "state": state,
            "updated_at": format_iso_millis(min(machine["ready_at"], self.app.now)),
            "config": machine["config"],
            "image_ref": {
                "registry": REGISTRY,
                "repository": APP_NAME,
                "tag": release["version"],
                "digest": digest,
                "labels": {"GH_SHA": release["commit"]},
            },
            "checks": [{"name": "alive", "status": "passing" if is_passing else "critical"}],
            **machine["overrides"],  # fields injected by a test
        }

    def _replace(self, machine: Record, config: Record, release_number: int, ready_at: float) -> None:
        machine.update(config=config, release=release_number, ready_at=ready_at, instance=machine["instance"] + 1)
