"""What can happen in the commander's stories. Add a new operation to `OPERATIONS`."""

from __future__ import annotations

from dataclasses import dataclass
from typing import ClassVar, Literal, get_args

from apps.providers.models import Runner
from tests.providers.factories import ConnectionFactory
from tests.story_model.commander.model import INVENTORY, BreakingMigration
from tests.story_model.commander.surfaces import Reading, Remedy
from tests.story_model.commander.world import SERVICE_URL, CommanderWorld, EntryPoint
from tests.story_model.model import Release
from tests.story_model.operations import BreakDatabase, DeclareIncident, Operation, RepairDatabase
from tests.story_model.portal import ENVIRONMENT_PATH, PRODUCTION

MAX_RECOVERY_SECONDS = 360  # enough to detect a failure, to measure one rollback, and to run another
LOOK_INTERVAL_SECONDS = 60
MAX_WAIT_FOR_ADVICE_SECONDS = 150


@dataclass(frozen=True, kw_only=True)
class DeployBuild(Operation):
    """A breaking migration is reported with the release, or else not until `ReportMigration`."""

    error_percent: int = 0
    migration: Literal["none", "reported", "unreported"] = "none"
    spares_previous: bool = False  # the migration breaks only the builds before the replaced one

    choices: ClassVar = {
        "wait_seconds": (45, 120, 120, 120),
        "error_percent": (0, 0, 0, 35, 35, 100),
        "migration": ("none", "none", "none", "reported", "reported", "reported", "unreported"),
        "spares_previous": (False, False, True),
    }

    def get_weight(self, world):
        if world.state.active_runs or world.model.flag_error_percent:
            return 0
        return 12 if world.model.is_healthy else 2

    def apply(self, world):
        model = world.model
        release = Release(len(model.releases), model.now, self.error_percent)
        if self.migration != "none":
            oldest_working_build = model.live.build if self.spares_previous else release.build
            model.migrations.append(
                BreakingMigration(len(model.migrations), release.number, oldest_working_build, model.now)
            )
        model.releases.append(release)
        model.put_live(release)
        if self.migration == "reported":
            _report(world, model.migrations[-1])
        elif self.migration == "unreported":
            _register(world, release)
        else:
            _register(world, release, migrations=[])


@dataclass(frozen=True, kw_only=True)
class ReportMigration(Operation):
    """The pipeline registers a release again, with the migration that it ran."""

    def get_weight(self, world):
        return 8 if self._list_unreported(world) else 0

    def apply(self, world):
        _report(world, self._list_unreported(world)[-1])

    def _list_unreported(self, world: CommanderWorld) -> list[BreakingMigration]:
        model = world.model
        # The portal refuses to replace the migrations that a release was registered with.
        registered = {row.release_number for row in model.migrations if row.reported_at is not None}
        return [
            row
            for row in model.migrations
            if row.release_number not in registered and row.release_number == model.live.number
        ]


@dataclass(frozen=True, kw_only=True)
class DeployFlag(Operation):
    """Release the live build again, with one new flag."""

    error_percent: int = 0

    choices: ClassVar = {"wait_seconds": (120,), "error_percent": (0, 35, 100)}

    def get_weight(self, world):
        model = world.model
        is_proven = model.is_healthy and min(model.healthy_seconds, model.settled_seconds) >= 120
        return 5 if is_proven and not world.state.active_runs else 0

    def apply(self, world):
        model = world.model
        release = Release(len(model.releases), model.now, reused_build=model.live.build)
        model.releases.append(release)
        model.put_live(release)
        model.flag_error_percent = self.error_percent
        _register(world, release, migrations=[], flags=[f"checkout-{release.number}"])


@dataclass(frozen=True, kw_only=True)
class TurnOffFlag(Operation):
    choices: ClassVar = {"wait_seconds": (30, 150)}

    def get_weight(self, world):
        return 3 if world.model.flag_error_percent else 0

    def apply(self, world):
        world.model.flag_error_percent, world.model.changed_at = 0, world.model.now


@dataclass(frozen=True, kw_only=True)
class ConnectDatabase(Operation):
    """Let the portal read the schema."""

    choices: ClassVar = {"wait_seconds": (30,)}

    def get_weight(self, world):
        model = world.model
        return 0 if model.is_database_connected or len(model.releases) > 2 or not model.is_healthy else 10

    def apply(self, world):
        portal = world.portal
        Runner.objects.update(inventory=INVENTORY)
        database = ConnectionFactory(
            organisation=portal.owner.organisation,
            provider="postgres_runner",
            settings={"target": "shop"},
            runner=Runner.objects.get().pk,
        )
        portal.patch(ENVIRONMENT_PATH, connections={"database": str(database.pk)})
        world.model.is_database_connected = True


@dataclass(frozen=True, kw_only=True)
class MigrateAfterGoLive(Operation):
    """The next release's migration runs, but that release is not deployed. It breaks every existing one."""

    choices: ClassVar = {"wait_seconds": (120,)}

    def get_weight(self, world):
        model = world.model
        return 6 if model.is_database_connected and model.is_healthy and model.settled_seconds >= 120 else 0

    def apply(self, world):
        model = world.model
        number = len(model.releases)
        model.migrations.append(BreakingMigration(len(model.migrations), number, number, model.now))
        model.changed_at = model.now


@dataclass(frozen=True, kw_only=True)
class RevertMigration(Operation):
    """Someone restores the columns that the live release needs."""

    choices: ClassVar = {"wait_seconds": (30, 150)}

    def get_weight(self, world):
        return 3 if world.model.list_breaking_migrations(world.model.live, world.model.now) else 0

    def apply(self, world):
        model = world.model
        for migration in model.list_breaking_migrations(model.live, model.now):
            migration.reverted_at = model.changed_at = model.now


@dataclass(frozen=True, kw_only=True)
class StrandProxyAtNextSwitch(Operation):
    """The proxy will keep the replaced release's address, until it is reloaded or the release changes again."""

    def get_weight(self, world):
        return 0 if world.model.strands_proxy else 3 if world.model.is_live_faulty else 0.5

    def apply(self, world):
        world.model.strands_proxy = True


@dataclass(frozen=True, kw_only=True)
class ReloadProxy(Operation):
    choices: ClassVar = {"wait_seconds": (150, 240)}

    def get_weight(self, world):
        return 40 if world.model.is_proxy_stale else 0

    def apply(self, world):
        world.model.is_proxy_stale, world.model.changed_at = False, world.model.now


@dataclass(frozen=True, kw_only=True)
class RollBackByHand(Operation):
    """Someone starts the last release that works. The portal learns of it from the host."""

    choices: ClassVar = {"wait_seconds": (30, 120)}

    def get_weight(self, world):
        return 2 if world.model.is_live_faulty and self._list_working(world) and not world.state.active_runs else 0

    def apply(self, world):
        world.model.put_live(self._list_working(world)[-1])

    def _list_working(self, world: CommanderWorld) -> list[Release]:
        model = world.model
        return [release for release in model.releases[: model.live.number] if not model.is_faulty(release, model.now)]


@dataclass(frozen=True, kw_only=True)
class Obey(Operation):
    """She opens one page, and presses each primary button. She does so even if the site works."""

    entry_point: EntryPoint = "service"

    choices: ClassVar = {"entry_point": get_args(EntryPoint), "wait_seconds": (30, 30, 120)}

    def get_weight(self, world):
        if not world.find_url(self.entry_point):
            return 0
        return 12 if not world.model.is_healthy else 2 if world.find_url("incident") else 0

    def apply(self, world):
        world.press_primary_buttons(world.find_url(self.entry_point))


@dataclass(frozen=True, kw_only=True)
class ObeyUntilRecovery(Operation):
    """She keeps pressing, and turns a flag off if told to. The site must recover if the portal has seen a way.

    If there is no next step for a while, she turns off a flag that the page lists as changed, or else rolls back.
    """

    choices: ClassVar = {"wait_seconds": (30, 120)}

    def get_weight(self, world):
        return 0 if world.model.is_healthy else 4

    def apply(self, world):
        model = world.model
        remedy = model.find_known_remedy()
        model.strands_proxy = False
        for _ in range(MAX_RECOVERY_SECONDS // LOOK_INTERVAL_SECONDS if remedy else 1):
            reading = world.read()
            if model.flag_error_percent and self._is_led_to_flag(world, reading):
                TurnOffFlag().apply(world)
            elif remedy and not model.flag_error_percent and self._has_waited_for_advice(world, reading):
                world.roll_back_unadvised()
            elif not ((url := world.find_url("incident")) and world.press_primary_buttons(url)):
                world.press_primary_buttons(world.find_url("service"))
            world.wait(LOOK_INTERVAL_SECONDS)
            if model.is_healthy:
                return
        model.missed_remedy = remedy

    def _is_led_to_flag(self, world: CommanderWorld, reading: Reading) -> bool:
        if Remedy.TURN_OFF_FLAGS in [page.remedy for page in reading.pages]:
            return True
        changes = world.browser.open(SERVICE_URL).main.find(**{"data-part": "changed"}).text
        return self._has_waited_for_advice(world, reading) and f"checkout-{world.model.live.number}" in changes

    def _has_waited_for_advice(self, world: CommanderWorld, reading: Reading) -> bool:
        waited_seconds = min(world.model.failing_seconds, world.model.settled_seconds)
        return not reading.readiness["next_step"] and waited_seconds >= MAX_WAIT_FOR_ADVICE_SECONDS


def _register(world: CommanderWorld, release: Release, **fields: object) -> None:
    world.portal.post("/deployments", version=release.version, reference=release.version, **PRODUCTION, **fields)


def _report(world: CommanderWorld, migration: BreakingMigration) -> None:
    migrations = [{"id": migration.id, "kind": "destructive", "reversible": False}]
    _register(world, world.model.releases[migration.release_number], migrations=migrations)
    migration.reported_at = world.model.changed_at = world.model.now


OPERATIONS = (
    DeployBuild,
    ReportMigration,
    DeployFlag,
    TurnOffFlag,
    ConnectDatabase,
    MigrateAfterGoLive,
    RevertMigration,
    StrandProxyAtNextSwitch,
    ReloadProxy,
    RollBackByHand,
    BreakDatabase,
    RepairDatabase,
    DeclareIncident,
    Obey,
    ObeyUntilRecovery,
)
