"""The model, the server and the portal of one story, and the passing of time."""

from __future__ import annotations

from functools import cached_property

from apps.notifications.models import Notification
from apps.rollbacks.models import Rollback
from apps.rollbacks.states import ACTIVE_STATES, RollbackState
from tests.story_model.clock import Clock
from tests.story_model.model import Model
from tests.story_model.portal import Overview, Portal
from tests.story_model.server import Server
from tests.story_model.worker import Worker

TICK_SECONDS = 15  # the longest tick that still gives a one-minute window enough samples


class PortalState:
    """What the portal shows between two steps. Each part is read at most once."""

    def __init__(self, portal: Portal) -> None:
        self.portal = portal

    @cached_property
    def runs(self) -> list[Rollback]:
        return self.portal.list_runs()

    @property
    def proposals(self) -> list[Rollback]:
        return [run for run in self.runs if run.state == RollbackState.AWAITING_APPROVAL]

    @property
    def active_runs(self) -> list[Rollback]:
        return [run for run in self.runs if run.state in ACTIVE_STATES]

    @cached_property
    def emails(self) -> list[Notification]:
        return self.portal.list_emails()

    @cached_property
    def overview(self) -> Overview:
        return self.portal.open_overview()

    @cached_property
    def monitor(self) -> dict:
        (monitor,) = self.portal.get("/monitors")["items"]
        return monitor

    @property
    def promises_automatic_start(self) -> bool:
        return self.monitor["starts_automatically"]


class World:
    def __init__(self, model: Model, server: Server, portal: Portal, clock: Clock) -> None:
        self.model, self.server, self.portal, self.clock = model, server, portal, clock
        self.worker = Worker(model.now)
        self.state = PortalState(portal)

    def wait(self, seconds: int, *, tick_seconds: int = TICK_SECONDS, is_portal_running: bool = True) -> None:
        model = self.model
        for _ in range(seconds // tick_seconds):
            self.clock.sleep(tick_seconds)
            model.now += tick_seconds
            model.record_state()
            if not is_portal_running or self.worker.event_fault in ("late", "reordered"):
                model.disrupted_at = model.now
            if is_portal_running:
                try:
                    self.worker.run_due_tasks(model.now)
                except SystemExit:  # from `Server.run`; the next tick is a new worker's first
                    model.disrupted_at = model.now
        self.state = PortalState(self.portal)

    def is_stale(self, proposal: Rollback) -> bool:
        return proposal.previous.version != self.model.live.version
