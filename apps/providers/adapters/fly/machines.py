"""A machine as the Machines API reports it."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from datetime import UTC, datetime, timedelta
from typing import Any

from rollback_portal.sdk.declarations import parse_timestamp
from rollback_portal.sdk.outcomes import dig, sanitise_text

STARTUP_PERIOD = timedelta(minutes=2)  # after a change, failing checks may only mean that the app is still starting
LAUNCHING_STATES = frozenset({"starting", "replacing", "updating", "restarting"})
REMOVED_STATES = frozenset({"destroying", "destroyed", "replaced"})
# Metadata on a machine that the portal updated: the release that it ran before.
PREVIOUS_RELEASE_KEY = "rollback_portal_previous_release"
MAX_LISTED_MACHINES = 10


@dataclass(frozen=True)
class Machine:
    """One machine. Its config holds variables, so it is never stored or shown."""

    payload: Mapping[str, Any] = field(repr=False)

    def __str__(self) -> str:
        return sanitise_text(f"{self.id} ({self.payload.get('region') or 'unknown region'})")

    @property
    def id(self) -> str:
        """The machine's ID."""
        return str(self.payload["id"])

    @property
    def config(self) -> Mapping[str, Any]:
        """The config, which is incomplete while the machine is unreachable."""
        return self.payload.get("config") or self.payload.get("incomplete_config") or {}

    @property
    def metadata(self) -> Mapping[str, str]:
        """The config's metadata."""
        return self.config.get("metadata") or {}

    @property
    def image(self) -> str:
        """The configured image."""
        return str(self.config.get("image") or "")

    @property
    def digest(self) -> str:
        """The digest of the image, or ""."""
        return str(dig(self.payload, "image_ref", "digest") or self.image.partition("@")[2])

    @property
    def is_deployed(self) -> bool:
        """Whether `fly deploy` manages it, unlike a console, a release command or a machine from `fly machine run`."""
        is_temporary = self.metadata.get("fly_process_group", "").startswith("fly_app_")
        # The config can be missing if the machine is unreachable. Assume that such a machine is managed.
        is_managed = self.metadata.get("fly_platform_version") == "v2" or not self.config
        return is_managed and not is_temporary and self.payload["state"] not in REMOVED_STATES

    @property
    def is_reachable(self) -> bool:
        """Whether its host responds, so that its whole config is known."""
        return bool(self.payload.get("config")) and self.payload.get("host_status") in (None, "", "ok")

    @property
    def is_started(self) -> bool:
        """Whether it runs, healthy or not."""
        return bool(self.payload["state"] == "started")

    @property
    def is_recently_changed(self) -> bool:
        """Whether it changed within the startup period."""
        updated_at = parse_timestamp(self.payload.get("updated_at") or "")
        return updated_at is not None and datetime.now(UTC) - updated_at < STARTUP_PERIOD

    @property
    def is_launching(self) -> bool:
        """Whether it is about to run. A machine that was never started stays `created`."""
        state = self.payload["state"]
        return state in LAUNCHING_STATES or (state == "created" and self.is_recently_changed)

    @property
    def has_failed(self) -> bool:
        """Whether it could not start, or is stopped because its process crashed."""
        latest_event = dig(self.payload, "events", 0)
        exit_event = dig(latest_event, "request", "exit_event") or {}
        exited_abnormally = bool(exit_event.get("exit_code") or exit_event.get("oom_killed"))
        has_crashed = exited_abnormally and not exit_event.get("requested_stop")
        if self.payload["state"] == "stopped":
            return has_crashed
        return bool(self.payload["state"] == "failed")

    @property
    def should_run(self) -> bool:
        """Whether an update must start it. Any other machine stays stopped."""
        return self.is_started or self.is_launching or (self.has_failed and not self.config.get("schedule"))

    @property
    def starts_on_demand(self) -> bool:
        """Whether a request or a schedule starts it."""
        services = self.config.get("services") or []
        return bool(self.config.get("schedule")) or any(service.get("autostart") is not False for service in services)

    @property
    def is_healthy(self) -> bool:
        """Whether it runs and every configured check has reported success."""
        expected_count = len(self.config.get("checks") or {})
        for service in self.config.get("services") or []:
            expected_count += len(service.get("checks") or [])
        statuses = [check["status"] for check in self.payload.get("checks") or []]
        all_passing = all(status == "passing" for status in statuses)
        return self.is_started and len(statuses) >= expected_count and all_passing


def format_machines(machines: Iterable[Machine]) -> str:
    """List machines by ID and region."""
    names = [str(machine) for machine in machines]
    listed = ", ".join(names[:MAX_LISTED_MACHINES])
    return f"{listed} and {len(names) - MAX_LISTED_MACHINES} more" if len(names) > MAX_LISTED_MACHINES else listed
