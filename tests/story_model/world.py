"""The model, the server and the portal of one story, and the passing of time."""

from __future__ import annotations

from functools import cached_property

from apps.incidents.models import Incident
from apps.notifications.models import Notification
from apps.rollbacks.diagnosis import diagnose
from apps.rollbacks.models import Rollback
from apps.rollbacks.states import ACTIVE_STATES, RollbackState
from tests.story_model.clock import Clock
from tests.story_model.model import STABLE_SECONDS, Model
from tests.story_model.portal import Overview, Portal, get_production
from tests.story_model.server import Server
from tests.story_model.views import Views
from tests.story_model.worker import Worker

TICK_SECONDS = 15  # the longest tick that still gives a one-minute window enough samples
SETTLED_SECONDS = 150  # by when the portal has judged a change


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
        self.settled_facts: dict[str, object] = {}  # what the views have said and must keep saying, by description
        self.viewed_situation: tuple | None = None

    def wait(self, seconds: int, *, tick_seconds: int = TICK_SECONDS, is_portal_running: bool = True) -> None:
        model = self.model
        for _ in range(seconds // tick_seconds):
            self.clock.sleep(tick_seconds)
            model.now += tick_seconds
            is_late = self.worker.are_probes_late or self.worker.event_fault in ("late", "reordered")
            if is_late or not is_portal_running:
                model.disrupted_at = model.now
            model.record_state()
            if is_portal_running:
                model.worker_ran_at = model.now
                try:
                    self.worker.run_due_tasks(model.now)
                except SystemExit:  # from `Server.run`; the next tick is a new worker's first
                    model.disrupted_at = model.now
        self.state = PortalState(self.portal)

    def read_changed_views(self) -> Views | None:
        """Return the views, or None if reading them could show nothing new. It costs as much as five busy ticks."""
        model = self.model
        incidents = list(Incident.objects.order_by("number").values_list("state", flat=True))
        if not (incidents or model.failures):
            return None
        report = diagnose(get_production()).report
        situation = (
            model.live_since,
            model.changed_at,
            model.is_stable,
            model.stopped_seconds,
            model.now - max(model.live_since, model.changed_at) >= SETTLED_SECONDS,
            incidents,
            report.next_step and report.next_step.title,
            [(row.condition_id, row.is_ongoing) for row in report.observed],
            model.now - model.live_since < STABLE_SECONDS,
            [(run.state, run.outcome and run.outcome.verdict) for run in self.state.runs],
        )
        if situation == self.viewed_situation:
            return None
        self.viewed_situation = situation
        checked_since = max(model.live_since, model.changed_at)
        return self.portal.read_views(self.state.overview.page, report, checked_since=checked_since)

    def is_stale(self, proposal: Rollback) -> bool:
        return proposal.previous.version != self.model.live.version
