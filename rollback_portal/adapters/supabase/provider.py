"""Supabase adapter: restores a project to a time, backup or restore point, and checks service health."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

from rollback_portal.adapters.supabase import (
    availability,
    changes,
    client,
    limits,
    losses,
    manual,
    preflight,
    progress,
    verification,
)
from rollback_portal.adapters.supabase.client import API, SUPPORT_URL
from rollback_portal.sdk.account_identity.account import Account
from rollback_portal.sdk.capabilities.backups import Backup
from rollback_portal.sdk.capabilities.catalogue import CatalogueSnapshot
from rollback_portal.sdk.check_support import always_returns_check_result
from rollback_portal.sdk.contract import (
    Action,
    ActionCall,
    AttemptContext,
    AvailabilityResult,
    CheckResult,
    CommandLine,
    ConnectionConfig,
    DestructivePreview,
    Field,
    Finding,
    IdempotencyClass,
    ManualProcedure,
    Observation,
    Outcome,
    Parameter,
    Provider,
    ProviderError,
    ResolvedParameters,
    ResourceKind,
    Risk,
    Verification,
    VerificationStatus,
)
from rollback_portal.sdk.outcomes import always_returns_observation, always_returns_outcome
from rollback_portal.sdk.shared.database_restores import RestoreNotReadyError

SAFETY_COPY_PARAMETERS = (
    Parameter(
        "restore_point",
        "Safety restore point",
        required=False,
        help="The name of a restore point created by an earlier step. The restore does not start without it.",
    ),
    Parameter(
        "manual_backup_taken",
        "Manual backup taken",
        kind="yes_no",
        required=False,
        help="Select if a dump was taken before this step, instead of a restore point.",
    ),
)
POINT_NAME = Parameter("name", "Restore point", help=f"Up to {limits.MAX_POINT_NAME_LENGTH} characters.")
CREATE_POINT = Action(
    name="create_restore_point",
    title="Create a restore point",
    parameters=(POINT_NAME,),
    risk=Risk.SAFE,
    idempotency_class=IdempotencyClass.FINDABLE,
    undo="No undo needed. A restore point expires with its backups.",
    usual_seconds=15,
    timeout_seconds=600,
    settle_seconds=5,
    max_attempts=10,
    keeps_copy=True,
)
RESTORE_TO_TIME = Action(
    name="restore_to_time",
    title="Restore the database to a point in time",
    parameters=(
        Parameter("time", "Time", kind="time", help="Accurate to the second.", resource=ResourceKind.RESTORE_TIME),
        *SAFETY_COPY_PARAMETERS,
    ),
    risk=Risk.DESTRUCTIVE,
    idempotency_class=IdempotencyClass.UNREPEATABLE,
    undo="Load the dump, or use “restore_to_point” if there is a safety restore point.",
    usual_seconds=1200,
    timeout_seconds=2400,
    settle_seconds=10,
    interruptible=False,
    lost="All data written to the database after the target time.",
    commands=(
        CommandLine(
            "supabase backups restore --timestamp|-t {unix_time} [--project-ref {project_ref}]",
            "Restore the Supabase database to a point in time",
            instructions="In Supabase: Database → Backups → Point in time → {time}. Or run {command}. Do not interrupt "
            "the restore.",
        ),
    ),
)
RESTORE_BACKUP = replace(
    RESTORE_TO_TIME,
    name="restore_backup",
    title="Restore a daily backup",
    parameters=(
        Parameter("backup", "Backup", kind="number", help="The backup ID in Supabase.", is_backup=True),
        *SAFETY_COPY_PARAMETERS,
    ),
    lost="All data written to the database after the backup was taken.",
    commands=(),
)
RESTORE_TO_POINT = replace(
    RESTORE_TO_TIME,
    name="restore_to_point",
    title="Restore the database to a restore point",
    parameters=(POINT_NAME, *SAFETY_COPY_PARAMETERS),
    lost="All data written to the database after the restore point was created.",
    commands=(),
)


class Supabase(Provider):
    """Adapter for one Supabase project."""

    slug = "supabase"
    name = "Supabase"
    default_base_url = API.default_base_url
    settings = (
        Field(
            "project_ref",
            "Project reference",
            help="The 20-letter ID in the project URL.",
            placeholder="abcdefghijklmnopqrst",
        ),
    )
    credentials = (
        Field(
            "access_token",
            "Access token",
            help="A personal access token (sbp_…).",
            source="Supabase dashboard → Account → Access tokens.",
            scope="project_admin_read, backups_read, backups_write and database_read.",
        ),
    )
    actions = (CREATE_POINT, RESTORE_TO_TIME, RESTORE_BACKUP, RESTORE_TO_POINT)
    checks = verification.CHECKS
    roles = ("database",)
    support = SUPPORT_URL

    def accounts(self, access: ConnectionConfig) -> tuple[Account, ...]:
        """Identify the project by its unique reference."""
        return (Account.from_names(self.slug, self.address_of(access), project=access.settings.get("project_ref", "")),)

    def validate_action(self, call: ActionCall) -> Sequence[str]:
        """Extend the base validation with the rules for restore points and backups.

        "name" is the restore point to create or restore to. "restore_point" is the safety copy made before a restore.
        """
        errors = list(super().validate_action(call))
        if errors:
            return errors
        if "name" in call.parameters:
            name_error = limits.validate_point_name(call.parameters["name"])
            if name_error:
                return (name_error,)
        if call.action == CREATE_POINT.name:
            return ()
        if error := limits.validate_copy_parameters(call.parameters):
            return (error,)
        if not float(call.parameters.get("backup", 0)).is_integer():
            return ("“backup” must be a whole number.",)
        if "name" in call.parameters and call.parameters["name"] == call.parameters.get("restore_point"):
            return ("The safety restore point must differ from the target restore point.",)
        return ()

    def backups(self, access: ConnectionConfig) -> Sequence[Backup]:
        """Return the restorable daily backups. Supabase does not report their size. Raises ProviderError."""
        daily_backups = client.fetch_backups(access).daily_backups
        restorable = [backup for backup in daily_backups if backup.status == "COMPLETED"]
        return [
            Backup(str(backup.number), backup.created_at)
            for backup in restorable
            if backup.number is not None and backup.created_at
        ]

    def validate_check(self, call: ActionCall) -> Sequence[str]:
        """Extend the base validation to reject unknown service names."""
        errors = super().validate_check(call)
        if errors or call.action != verification.HEALTH.name:
            return errors
        if error := verification.validate_services(call):
            return (error,)
        return errors

    def check_connection(self, access: ConnectionConfig) -> list[Finding]:
        """Authenticate and check for anything that could block a restore. Read-only."""
        return preflight.run_checks(access)

    def check_availability(self, access: ConnectionConfig, call: ActionCall) -> AvailabilityResult:
        return availability.check_call(access, call)

    def get_manual_procedure(self, access: ConnectionConfig, call: ActionCall) -> ManualProcedure | None:
        return manual.build_procedure(access, call)

    def adapt_to_manual_step(self, call: ActionCall, manual_call: ActionCall) -> ActionCall:
        """Make a restore rely on the dump that a person takes instead of its safety restore point."""
        parameters = dict(call.parameters)
        point_name = parameters.pop("restore_point", None)
        if manual_call.action != CREATE_POINT.name or manual_call.parameters["name"] != point_name:
            return call
        return replace(call, parameters={**parameters, "manual_backup_taken": True})

    def resolve_parameters(self, access: ConnectionConfig, call: ActionCall) -> ResolvedParameters:
        return manual.resolve_restore(access, call)

    @always_returns_observation
    def observe(self, access: ConnectionConfig, call: ActionCall, attempt: AttemptContext | None = None) -> Observation:
        """Observe whether the restore point exists. For a restore, only the project status is available."""
        if call.action == CREATE_POINT.name:
            return progress.observe_restore_point(access, call.parameters["name"], attempt)
        return progress.observe_restore(access, attempt)

    @always_returns_outcome
    def apply(self, access: ConnectionConfig, call: ActionCall, attempt: AttemptContext) -> Outcome:
        """Send a single request. Success means that Supabase accepted it, not that it has finished."""
        handler = changes.create_restore_point if call.action == CREATE_POINT.name else changes.restore
        try:
            return handler(access, call, attempt)
        except RestoreNotReadyError as error:
            return error.outcome

    def verify(self, access: ConnectionConfig, call: ActionCall, attempt: AttemptContext) -> Verification:
        """Verify that the project is healthy again, or that the restore point exists."""
        if call.action == CREATE_POINT.name:
            return progress.verify_restore_point(self.observe(access, call, attempt))
        try:
            return progress.verify_restore(access, call, attempt)
        except ProviderError as error:
            return Verification(
                VerificationStatus.NOT_YET, f"{error} {limits.CONTACT_SUPPORT_MESSAGE}", cause=error.cause
            )

    @always_returns_check_result
    def run_check(self, access: ConnectionConfig, call: ActionCall) -> CheckResult:
        """Run a read-only check."""
        return verification.run_check(access, call)

    def read_catalogue(self, access: ConnectionConfig) -> CatalogueSnapshot:
        """Read the database's structure through the read-only query endpoint. Raises ProviderError."""
        return client.fetch_catalogue(access)

    def preview_data_loss(self, access: ConnectionConfig, call: ActionCall) -> DestructivePreview | None:
        """Preview the data loss, the recovery window and the safety copy. Raises ProviderError."""
        return losses.build_preview(access, call) if self.action(call.action).risk is Risk.DESTRUCTIVE else None

    def list_lasting_effects(self, call: ActionCall) -> Sequence[str]:
        """List what a restore does not revert."""
        if self.action(call.action).risk is not Risk.DESTRUCTIVE:
            return ()
        return (
            "Supabase Storage files are not restored, so they may no longer match the database.",
            "Secrets, Edge Functions and project settings are not affected.",
            "Daily backups do not include custom role passwords. Reset them after the restore.",
        )

    def link(self, access: ConnectionConfig, call: ActionCall) -> str:
        """Return the dashboard URL of the project's backups, or "" if the connection has a custom base URL."""
        if access.base_url not in ("", self.default_base_url):
            return ""
        tab = "pitr" if call.action == RESTORE_TO_TIME.name else "scheduled"
        return manual.get_backups_url(access, tab)
