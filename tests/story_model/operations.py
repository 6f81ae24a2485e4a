"""What can happen in a story. To add an operation, subclass `Operation`."""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Sequence
from dataclasses import dataclass
from datetime import timedelta
from importlib import import_module
from random import Random
from typing import ClassVar, Self

from django.db import connection, transaction
from django.utils import timezone

from apps.deployments.models import Deployment, Environment
from apps.health.models import Condition, ReleaseObservation
from apps.playbooks.models import Playbook
from apps.portal.database.clock_jumps import ClockMonitor
from apps.releases.tracking import host, poll_host_now
from apps.rollbacks import proposals
from apps.rollbacks.models import Rollback
from apps.rollbacks.states import RollbackState
from apps.status_pages.models import Outage
from tests.story_model.model import DatabaseOutage, Migration, Release
from tests.story_model.portal import ENVIRONMENT_PATH, INTERNAL_NOTE, PRODUCTION, get_production, is_proposed_by_portal
from tests.story_model.server import SECOND_PUBLIC_URL
from tests.story_model.views import NO_TARGET
from tests.story_model.worker import EventFault
from tests.story_model.world import TICK_SECONDS, World

CLOCK_ERROR_SECONDS = 3 * 3600
DROPPED_COLUMN = "unreachable_since"  # of databases that the portal reads, which these stories lack
CONDITIONS_MIGRATION = "apps.health.migrations.0016_open_signal_conditions"


@dataclass(frozen=True, kw_only=True)
class Operation(ABC):
    """One step: an action, and then `wait_seconds` in which the portal works. Shrinking restores field defaults."""

    wait_seconds: int = 15
    event_fault: EventFault | None = None  # lasts for this step
    is_worker_stopped: bool = False  # likewise
    are_probes_late: bool = False  # likewise

    choices: ClassVar[dict[str, tuple]] = {}  # the values from which each field is drawn

    @classmethod
    def generate(cls, rng: Random) -> Self:
        choices = {"event_fault": (*[None] * 12, "late", "reordered", "lost"), **cls.choices}
        return cls(**{name: rng.choice(values) for name, values in choices.items()})

    @abstractmethod
    def get_weight(self, world: World) -> float:
        """Return how likely the operation is now, or 0 if it is impossible."""

    @abstractmethod
    def apply(self, world: World) -> None:
        """Act on the portal or the server, and update the model."""


@dataclass(frozen=True, kw_only=True)
class Wait(Operation):
    choices: ClassVar = {"wait_seconds": (60, 120, 195)}

    def get_weight(self, world):
        is_response_due = world.model.promised_rollback or world.state.active_runs
        return 8 if is_response_due else 0.5 if world.model.is_healthy else 2

    def apply(self, world):
        """Only time passes."""


@dataclass(frozen=True, kw_only=True)
class StayHealthy(Operation):
    """Eight quiet minutes after a failure, in long ticks unless a verification needs samples."""

    def get_weight(self, world):
        model = world.model
        is_quiet = model.is_healthy and model.settled_seconds >= 75 and not world.state.active_runs
        return 2 if model.failures and is_quiet and model.healthy_seconds < 300 else 0

    def apply(self, world):
        for _ in range(8):
            is_observing = ReleaseObservation.objects.filter(finished_at=None).exists()
            may_observe = is_observing or get_production().live.has_failed_verification
            world.wait(60, tick_seconds=TICK_SECONDS if may_observe else 60)


@dataclass(frozen=True, kw_only=True)
class Deploy(Operation):
    error_percent: int = 0
    is_slow: bool = False
    start_seconds: int = 0
    migration: Migration = "none"

    choices: ClassVar = {
        "wait_seconds": (30, 105, 105, 180),
        "error_percent": (0, 0, 35, 35, 100),
        "is_slow": (*[False] * 7, True),
        "start_seconds": (0, 0, 0, 45),
        "migration": ("none", "none", "none", "additive", "destructive", "unreported", "unreported"),
    }

    def get_weight(self, world):
        if "deployments" in world.model.freeze_ids or world.state.active_runs:
            return 0
        return 10 if world.model.is_healthy else 3

    def apply(self, world):
        model = world.model
        # The promise is about a release that breaks a working site. A reported schema risk needs a person's consent.
        is_covered = model.is_healthy and not model.is_starting and self.migration != "destructive"
        is_promised = model.playbook and is_covered and world.state.promises_automatic_start
        release = Release(
            len(model.releases), model.now, self.error_percent, self.is_slow, self.start_seconds, self.migration
        )
        incident = world.portal.find_open_incident()
        model.was_monitoring = incident is not None and incident.state == "monitoring"
        model.releases.append(release)
        model.put_live(release)
        if model.is_live_faulty:
            model.failures.append(model.now)
            model.promised_rollback = release if is_promised else None
        if self.migration != "unreported":
            migration = {"id": f"{release.number:04d}_orders", "kind": self.migration, "reversible": False}
            migrations = [] if self.migration == "none" else [migration]
            version = release.version
            world.portal.post("/deployments", version=version, reference=version, migrations=migrations, **PRODUCTION)


@dataclass(frozen=True, kw_only=True)
class DeployWithClockAhead(Deploy):
    """The portal's clock is ahead for `wrong_seconds` from the deployment. Only recorded stories use it."""

    wrong_seconds: int = 120
    is_corrected_while_stopped: bool = False

    def apply(self, world):
        monitor = ClockMonitor()
        world.clock.sleep(CLOCK_ERROR_SECONDS)
        world.wait(30)
        super().apply(world)
        world.wait(self.wrong_seconds)
        monitor.check()
        world.clock.sleep(-CLOCK_ERROR_SECONDS)
        host.clear_cache()  # it expires by the monotonic clock, which does not really jump
        (ClockMonitor() if self.is_corrected_while_stopped else monitor).check()


@dataclass(frozen=True, kw_only=True)
class BreakDatabase(Operation):
    is_reported: bool = True
    is_flapping: bool = False

    choices: ClassVar = {
        "wait_seconds": (30, 150, 240),
        "is_reported": (True, True, False),
        "is_flapping": (False, False, True),
    }

    def get_weight(self, world):
        return 0 if world.model.database_outage else 2.5 if world.model.is_healthy else 0.5

    def apply(self, world):
        model = world.model
        model.database_outage = DatabaseOutage(model.now, self.is_reported, self.is_flapping)
        model.failures.append(model.now)
        model.changed_at, model.promised_rollback = model.now, None


@dataclass(frozen=True, kw_only=True)
class RepairDatabase(Operation):
    choices: ClassVar = {"wait_seconds": (30, 120)}

    def get_weight(self, world):
        return 12 if world.model.database_outage else 0

    def apply(self, world):
        world.model.database_outage, world.model.changed_at = None, world.model.now


@dataclass(frozen=True, kw_only=True)
class PreApprove(Operation):
    """Set up automatic rollback, or renew a suspended pre-approval."""

    playbook: str = "instant-rollback"
    every_minutes: int = 10

    choices: ClassVar = {
        "playbook": ("instant-rollback", "instant-rollback", "triggered-rollback"),
        "every_minutes": (10, 60),
    }

    def get_weight(self, world):
        return 0 if world.model.is_pre_approved else 2 if world.model.failures else 25

    def apply(self, world):
        model = world.model
        model.playbook = model.playbook or self.playbook
        world.portal.pre_approve(model.playbook, self.every_minutes)
        model.is_pre_approved = True


@dataclass(frozen=True, kw_only=True)
class EditPaths(Operation):
    def get_weight(self, world):
        return 1

    def apply(self, world):
        model = world.model
        model.paths = model.paths[:-1] if "/cart" in model.paths else [*model.paths, "/cart"]
        world.portal.set_paths(model.paths)
        model.edited_at, model.promised_rollback = model.now, None
        if model.team_size > 1:
            model.is_pre_approved = False


@dataclass(frozen=True, kw_only=True)
class Freeze(Operation):
    stops: str = "rollbacks"

    choices: ClassVar = {"stops": ("rollbacks", "rollbacks", "deployments")}

    def get_weight(self, world):
        return 0 if world.model.freeze_ids else 1

    def apply(self, world):
        freeze = world.portal.post("/freezes", stops=self.stops, scope="environment", reason="Audit", **PRODUCTION)
        world.model.freeze_ids[self.stops] = freeze["id"]
        if self.stops == "rollbacks":
            world.model.promised_rollback = None


@dataclass(frozen=True, kw_only=True)
class LiftFreeze(Operation):
    def get_weight(self, world):
        return 5 if world.model.freeze_ids else 0

    def apply(self, world):
        _, freeze_id = world.model.freeze_ids.popitem()
        freeze = world.portal.post(f"/freezes/{freeze_id}/lifting", reason="The audit is over")
        world.portal.grant(freeze["approval"])


@dataclass(frozen=True, kw_only=True)
class DeclareIncident(Operation):
    """A person reports the failure, and can only estimate when it began."""

    started_seconds_ago: int = 0

    choices: ClassVar = {"started_seconds_ago": (0, 120)}

    def get_weight(self, world):
        return 0 if world.model.is_healthy or world.portal.find_open_incident() else 3

    def apply(self, world):
        world.portal.post(
            "/incidents",
            title="Checkout fails",
            summary=INTERNAL_NOTE,
            severity="P1",
            started_at=(timezone.now() - timedelta(seconds=self.started_seconds_ago)).isoformat(),
            externally_visible=True,
            **PRODUCTION,
        )


@dataclass(frozen=True, kw_only=True)
class AddRecoveredEnvironment(Operation):
    """Add a second environment to the open incident. It has already recovered, and never fails."""

    def get_weight(self, world):
        return 1 if world.portal.find_open_incident() and Environment.objects.count() == 1 else 0

    def apply(self, world):
        portal = world.portal
        portal.post("/services/shop/environments", name="staging", kind="staging", public_url=SECOND_PUBLIC_URL)
        path = f"/incidents/{portal.find_open_incident().pk}/environments"
        portal.post(path, service="shop", environment="staging", recovered=True)


@dataclass(frozen=True, kw_only=True)
class Propose(Operation):
    """Review a plan to restore the last release that worked. Unless `Approve` follows, the proposal is abandoned."""

    accepts_form_target: bool = False  # if the form preselects one

    choices: ClassVar = {"accepts_form_target": (False, True)}

    def get_weight(self, world):
        has_proposal = any(not world.is_stale(run) for run in world.state.proposals)
        if has_proposal or world.state.active_runs or world.model.live.number == 0:
            return 0
        return 6 if world.model.is_live_faulty and not world.model.promised_rollback else 2

    def apply(self, world):
        model, portal = world.model, world.portal
        if portal.find_open_incident() is None:
            DeclareIncident().apply(world)
        incident = portal.find_open_incident()
        earlier_releases = model.releases[: model.live.number]
        target = [release for release in earlier_releases if not model.is_faulty(release, release.deployed_at)][-1]
        if self.accepts_form_target and (version := portal.open_proposal_form(incident.pk).target) != NO_TARGET:
            target = model.get_release(version)
        # The API would start a lone user's proposal at once, so this calls what the form calls.
        proposal = proposals.prepare(
            incident,
            by=portal.owner,
            revision=Playbook.objects.get(slug="instant-rollback").published,
            environment=poll_host_now(get_production()),
            target=Deployment.objects.get(version=target.version),
            inputs={},
            reason=INTERNAL_NOTE,
        )
        proposals.propose(*proposal, review_first=True)
        model.promised_rollback = None


@dataclass(frozen=True, kw_only=True)
class Approve(Operation):
    choices: ClassVar = {"wait_seconds": (30, 120, 225)}

    def get_weight(self, world):
        if not self._list_ready(world) or "rollbacks" in world.model.freeze_ids:
            return 0
        return 20 if world.model.is_live_faulty else 2

    def apply(self, world):
        world.portal.approve(self._list_ready(world)[-1])

    def _list_ready(self, world: World) -> list[Rollback]:
        current = [run for run in world.state.proposals if not world.is_stale(run)]
        return [run for run in current if run.approval_request.state == "open"]


@dataclass(frozen=True, kw_only=True)
class UpdatePlan(Operation):
    def get_weight(self, world):
        return 2 if self._list_outdated(world) and not world.state.active_runs else 0

    def apply(self, world):
        world.portal.post(f"/rollbacks/{self._list_outdated(world)[-1].pk}/plans")
        world.model.updated_plan_count += 1
        world.model.promised_rollback = None

    def _list_outdated(self, world: World) -> list[Rollback]:
        """Return the owner's stale proposals whose target is still older than the live release."""
        model = world.model
        return [
            run
            for run in world.state.proposals
            if world.is_stale(run)
            and not is_proposed_by_portal(run)
            and not run.undoes_id
            and model.get_release(run.target.version).number < model.live.number
        ]


@dataclass(frozen=True, kw_only=True)
class Undo(Operation):
    """Propose the undo of a rollback that made things worse."""

    def get_weight(self, world):
        is_proposed = any(run.undoes_id and run.finished_at is None for run in world.state.runs)
        return 20 if self._find_worse_run(world) and not is_proposed else 0

    def apply(self, world):
        run = self._find_worse_run(world)
        proposals.propose_undo(run, proposals.prepare_undo(run, by=world.portal.owner))

    def _find_worse_run(self, world: World) -> Rollback | None:
        restoring_runs = (run for run in world.state.runs if run.target.version == world.model.live.version)
        return next((run for run in restoring_runs if run.is_still_worse and not run.undoes_id), None)


@dataclass(frozen=True, kw_only=True)
class CancelStoppedRun(Operation):
    def get_weight(self, world):
        return 8 if any(run.state == RollbackState.NEEDS_OPERATOR for run in world.state.runs) else 0

    def apply(self, world):
        run = next(run for run in world.state.runs if run.state == RollbackState.NEEDS_OPERATOR)
        world.portal.post(f"/rollbacks/{run.pk}/cancellation", reason="We will deploy a fix")


@dataclass(frozen=True, kw_only=True)
class ResolveIncident(Operation):
    def get_weight(self, world):
        return 3 if world.model.is_healthy and not world.state.active_runs and world.portal.find_open_incident() else 0

    def apply(self, world):
        world.portal.post(f"/incidents/{world.portal.find_open_incident().pk}/resolution", anyway=True)


@dataclass(frozen=True, kw_only=True)
class NameFix(Operation):
    def get_weight(self, world):
        return 3 if get_production().fix_blocks and not world.state.active_runs else 0

    def apply(self, world):
        reference = world.portal.get("/gate", version="v2.0.0", **PRODUCTION)["awaits_fix_for"]
        assert world.portal.post(f"{ENVIRONMENT_PATH}/fixes", rollback=reference)["lifted"]
        world.model.fixed_switch = world.model.switches[-1]


@dataclass(frozen=True, kw_only=True)
class ReviewOutage(Operation):
    """Decide about the latest measured outage."""

    decision: str = "confirmed"

    choices: ClassVar = {"decision": ("confirmed", "false_positive", "not_public")}

    def get_weight(self, world):
        return 2 if Outage.objects.exists() else 0

    def apply(self, world):
        outage_id = world.portal.get("/status-page/outages")["items"][0]["id"]
        world.portal.put(f"/status-page/outages/{outage_id}/review", decision=self.decision)
        world.model.outage_decisions[outage_id] = self.decision


@dataclass(frozen=True, kw_only=True)
class RestartPortal(Operation):
    down_seconds: int = 30

    choices: ClassVar = {"down_seconds": (30, 120, 600), "wait_seconds": (15, 90)}

    def get_weight(self, world):
        return 1.5

    def apply(self, world):
        world.wait(self.down_seconds, is_portal_running=False)
        host.clear_cache()


@dataclass(frozen=True, kw_only=True)
class UpgradePortal(RestartPortal):
    """Restart with the rows that an upgrade from 0.11.0 leaves: only the conditions that its migration opens.

    Only recorded stories use it.
    """

    def apply(self, world):
        super().apply(world)
        with transaction.atomic(), connection.cursor() as cursor:
            Condition.objects.all().delete()
            for statement in import_module(CONDITIONS_MIGRATION).STATEMENTS:
                if DROPPED_COLUMN not in statement:
                    cursor.execute(statement)
        world.model.upgraded_at = world.model.now


@dataclass(frozen=True, kw_only=True)
class KillWorkerDuringNextSwitch(Operation):
    def get_weight(self, world):
        may_switch = world.model.is_pre_approved or world.state.proposals
        return 1 if may_switch and not world.server.kills_worker_during_switch else 0

    def apply(self, world):
        world.server.kills_worker_during_switch = True


@dataclass(frozen=True, kw_only=True)
class RunSmokeTest(Operation):
    """The test fails on a site with errors, and with `finds_fault` also on one whose monitored paths work."""

    finds_fault: bool = False

    choices: ClassVar = {"finds_fault": (False, True), "wait_seconds": (15, 45)}

    def get_weight(self, world):
        environment = get_production()
        return 2 if environment.live.version == world.model.live.version and environment.desired is None else 0

    def apply(self, world):
        model = world.model
        has_failed = self.finds_fault or model.error_percent > 0
        world.portal.report_smoke_test(model.live.version, [1, 1] if has_failed else [0])
        model.changed_at = model.now
        if not has_failed:
            model.failed_smoke_tests.discard(model.live)
        elif model.live not in model.failed_smoke_tests:
            model.failed_smoke_tests.add(model.live)
            model.smoke_test_suspects.add(model.live)
            if not model.is_live_faulty:
                model.failures.append(model.now)


OPERATIONS = tuple(Operation.__subclasses__())  # only those above, whatever else is imported later


def choose_operation(world: World, rng: Random, classes: Sequence[type[Operation]] = OPERATIONS) -> Operation:
    candidates = [operation_class.generate(rng) for operation_class in classes]
    return rng.choices(candidates, [candidate.get_weight(world) for candidate in candidates])[0]
