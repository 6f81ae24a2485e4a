"""A machine as the Machines API reports it."""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from datetime import UTC, datetime, timedelta
from typing import Any

from rollback_portal.sdk.capabilities.hosting import ProcessStatus
from rollback_portal.sdk.outcomes import dig, sanitise_text
from rollback_portal.sdk.timestamps import parse_timestamp

STARTUP_PERIOD = timedelta(minutes=2)  # after a change, failing checks may only mean that the app is still starting
LAUNCHING_STATES = frozenset({"starting", "replacing", "updating", "restarting"})
REMOVED_STATES = frozenset({"destroying", "destroyed", "replaced"})
# Metadata on a machine that the portal updated: the release that it ran before.
PREVIOUS_RELEASE_KEY = "rollback_portal_previous_release"
MAX_LISTED_MACHINES = 10
DURATION_PART_RE = re.compile(r"([0-9]{1,9}(?:\.[0-9]{1,9})?)(h|ms|m|s)")
SECONDS_BY_UNIT = {"h": 3600, "m": 60, "s": 1, "ms": 0.001}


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
    def image_name(self) -> str:
        """The configured image without its digest."""
        return self.image.partition("@")[0]

    @property
    def pinned_digest(self) -> str:
        """The digest in the configured image, or ""."""
        return self.image.partition("@")[2]

    @property
    def digest(self) -> str:
        """The digest of the image, or "". For a multi-platform image, it may be that of one platform."""
        return str(dig(self.payload, "image_ref", "digest") or self.pinned_digest)

    @property
    def configured_checks(self) -> list[Mapping[str, Any]]:
        """The health checks of the machine and its services."""
        checks = list((self.config.get("checks") or {}).values())
        for service in self.config.get("services") or []:
            checks += service.get("checks") or []
        return checks

    @property
    def grace_seconds(self) -> float:
        """The longest time that a health check waits after a start."""
        return max((_parse_seconds(check.get("grace_period")) for check in self.configured_checks), default=0)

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
        startup_period = STARTUP_PERIOD + timedelta(seconds=self.grace_seconds)
        return updated_at is not None and datetime.now(UTC) - updated_at < startup_period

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
    def process(self) -> ProcessStatus:
        """Its restarts, as counted in its latest exit event, and whether it has failed."""
        latest_exit = next((event for event in self.payload.get("events") or () if dig(event, "type") == "exit"), None)
        restarts = int(dig(latest_exit, "request", "restart_count") or 0)
        process_group = self.metadata.get("fly_process_group", "app")
        return ProcessStatus(f"{process_group}/{self.id}", restarts, is_crashing=self.has_failed)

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
        statuses = [check["status"] for check in self.payload.get("checks") or []]
        all_passing = all(status == "passing" for status in statuses)
        return self.is_started and len(statuses) >= len(self.configured_checks) and all_passing


def _parse_seconds(duration: str | int | None) -> float:
    """Parse a Go duration: text such as "1m30s", or nanoseconds."""
    if isinstance(duration, int):
        return duration / 1e9
    return sum(float(number) * SECONDS_BY_UNIT[unit] for number, unit in DURATION_PART_RE.findall(duration or ""))


def format_machines(machines: Iterable[Machine]) -> str:
    """List machines by ID and region."""
    names = [str(machine) for machine in machines]
    listed = ", ".join(names[:MAX_LISTED_MACHINES])
    return f"{listed} and {len(names) - MAX_LISTED_MACHINES} more" if len(names) > MAX_LISTED_MACHINES else listed
