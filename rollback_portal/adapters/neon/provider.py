"""Neon adapter: restores a Postgres branch to a time or LSN, always preserving its previous state."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

from rollback_portal.adapters.neon import (
    allowances,
    changes,
    limits,
    losses,
    manual,
    preflight,
    progress,
    snapshots,
    verification,
)
from rollback_portal.adapters.neon.client import API
from rollback_portal.sdk.account_identity.account import Account
from rollback_portal.sdk.capabilities.backups import Backup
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
    ObservedState,
    Outcome,
    Parameter,
    Provider,
    ResolvedParameters,
    ResourceKind,
    Reversibility,
    Risk,
    Verification,
    VerificationStatus,
)
from rollback_portal.sdk.declarations import Check
from rollback_portal.sdk.outcomes import always_returns_observation, always_returns_outcome
from rollback_portal.sdk.shared.database_restores import RestoreNotReadyError

RESTORE_POINT_PARAMETERS = (
    Parameter(
        "time",
        "Time",
        kind="time",
        required=False,
        help="The time to restore to. Specify either a time or an LSN.",
        resource=ResourceKind.RESTORE_TIME,
    ),
    Parameter("lsn", "LSN", required=False, help="The log sequence number to restore to, such as 0/1DE2850."),
)
RESTORE = Action(
    name="restore",
    title="Restore the database to a point in time",
    parameters=RESTORE_POINT_PARAMETERS,
    risk=Risk.DESTRUCTIVE,
    idempotency_class=IdempotencyClass.FINDABLE,
    undo="Restore the preserved branch with “restore_preserved”. Data written after this step will be lost.",
    usual_seconds=30,
    timeout_seconds=900,
    settle_seconds=5,
    max_attempts=60,  # a locked project (423) is retried every few seconds
    interruptible=False,
    lost="All data written to the database after the restore point.",
    commands=(
        CommandLine(
            "neon|neonctl branches restore {branch_id} ^self@{time} --preserve-under-name {backup_name} "
            "[--project-id {project_id}]",
            "Restore the Neon branch[ {branch_id}] to a point in time",
            instructions="Run {command}, or in Neon: Backup & Restore → {branch_id} → restore to {time}.",
        ),
    ),
)
RESTORE_PRESERVED = replace(
    RESTORE,
    name="restore_preserved",
    title="Restore the database from a preserved branch",
    parameters=(
        Parameter("preserved", "Preserved branch", help="The branch name or ID, such as main-before-…"),
        Parameter(
            "time",
            "Time",
            kind="time",
            required=False,
            help="Use if an earlier restore did not go back far enough. Defaults to the preserved branch's latest "
            "state.",
        ),
        Parameter("lsn", "LSN", required=False, help="A log sequence number to use instead of a time."),
    ),
    undo="Use “restore_preserved” with the branch that this step preserved.",
    lost="All data written to the database since the previous restore.",
    commands=(),
)
RESTORE_SNAPSHOT = replace(
    RESTORE,
    name="restore_snapshot",
    title="Restore a snapshot",
    parameters=(Parameter("snapshot", "Snapshot", help="The snapshot ID or name in Neon.", is_backup=True),),
    lost="All data written to the database after the snapshot was taken.",
    commands=(),
)
PREVIEW_NAME = Parameter("name", "Preview branch name", help=f"Must start with “{progress.PREVIEW_PREFIX}”.")
PREVIEW_RESTORE = Action(
    name="preview_restore",
    title="Preview a restore on a separate branch",
    parameters=(PREVIEW_NAME, *RESTORE_POINT_PARAMETERS),
    risk=Risk.SAFE,
    idempotency_class=IdempotencyClass.ABSOLUTE,
    undo="Delete the preview branch.",
    usual_seconds=10,
    timeout_seconds=300,
    settle_seconds=3,
    max_attempts=60,
    inverse="delete_preview",
    reversibility=Reversibility.AUTOMATIC,
)
DELETE_PREVIEW = replace(
    PREVIEW_RESTORE,
    name="delete_preview",
    title="Delete a preview branch",
    parameters=(PREVIEW_NAME,),
    undo="Recreate the preview from the same restore point. Changes made on the deleted branch are lost.",
    inverse="",
    reversibility=Reversibility.BY_HAND,
)
SAFETY_COPY = Action(
    name="safety_copy",
    title="Create a safety copy of the database",
    parameters=(
        Parameter(
            "kind",
            "Copy type",
            kind="choice",
            required=False,
            choices=("branch", "snapshot"),
            help="Restore a branch (default) with “restore_preserved”, or a snapshot with “restore_snapshot”.",
        ),
    ),
    risk=Risk.SAFE,
    idempotency_class=IdempotencyClass.FINDABLE,
    undo="Delete the copy in Neon when it is no longer needed.",
    usual_seconds=5,
    timeout_seconds=300,
    settle_seconds=3,
    max_attempts=60,
)
ACTION_HANDLERS = {
    RESTORE.name: changes.restore_branch,
    RESTORE_PRESERVED.name: changes.restore_branch,
    RESTORE_SNAPSHOT.name: changes.restore_branch,
    PREVIEW_RESTORE.name: changes.create_preview,
    DELETE_PREVIEW.name: changes.delete_preview,
    SAFETY_COPY.name: changes.create_safety_copy,
}


class Neon(Provider):
    """Adapter for one branch of a Neon project."""

    slug = "neon"
    name = "Neon"
    default_base_url = API.default_base_url
    settings = (
        Field("project_id", "Project ID", help="Shown in the Neon project settings.", placeholder="shiny-wind-028834"),
        Field(
            "branch_id",
            "Branch",
            required=False,
            help="The branch ID or name. Leave empty to use the default branch.",
            placeholder="br-…",
        ),
    )
    credentials = (
        Field(
            "api_key",
            "API key",
            source="Neon console → organisation settings → API keys.",
            scope="This project only, with edit access.",
        ),
    )
    actions = (RESTORE, RESTORE_PRESERVED, RESTORE_SNAPSHOT, PREVIEW_RESTORE, DELETE_PREVIEW, SAFETY_COPY)
    checks: tuple[Check, ...] = verification.CHECKS
    roles = ("database",)
    scales_to_zero = True
    support = "https://neon.com/docs/introduction/support"

    def accounts(self, access: ConnectionConfig) -> tuple[Account, ...]:
        """Return the project as the account. Project ids are globally unique."""
        return (Account.from_names(self.slug, self.address_of(access), project=access.settings.get("project_id", "")),)

    def validate_action(self, call: ActionCall) -> Sequence[str]:
        """Validate the restore point, and require the preview prefix in preview names."""
        if errors := super().validate_action(call):
            return errors
        requires_point = call.action in (RESTORE.name, PREVIEW_RESTORE.name)
        has_optional_point = call.action == RESTORE_PRESERVED.name and limits.has_restore_point(call.parameters)
        if requires_point or has_optional_point:
            point_error = limits.get_restore_point_error(call.parameters)
            if point_error:
                return (point_error,)

        name = call.parameters.get("name")
        if name is None:
            return ()
        is_valid_name = name.startswith(progress.PREVIEW_PREFIX) and name == name.strip() and len(name) <= 120
        if not is_valid_name:
            return (
                f"Invalid preview name “{name[:120]}”: it must start with “{progress.PREVIEW_PREFIX}”, have no "
                "trailing spaces and be at most 120 characters.",
            )
        return ()

    def backups(self, access: ConnectionConfig) -> Sequence[Backup]:
        """Return the project's snapshots, newest first. Raises ProviderError."""
        return snapshots.list_backups(access)

    def check_connection(self, access: ConnectionConfig) -> list[Finding]:
        return preflight.run_checks(access)

    def check_availability(self, access: ConnectionConfig, call: ActionCall) -> AvailabilityResult:
        return allowances.check_call(access, call)

    def get_manual_procedure(self, access: ConnectionConfig, call: ActionCall) -> ManualProcedure | None:
        if call.action not in ACTION_HANDLERS:
            return None
        return ManualProcedure(manual.list_instructions(access, call), self._get_console_url(access))

    def resolve_parameters(self, access: ConnectionConfig, call: ActionCall) -> ResolvedParameters:
        """Tell approvers what a restore does to the branch allowances and to child branches. Raises ProviderError."""
        if call.action not in allowances.RESTORES:
            return ResolvedParameters()
        return ResolvedParameters(notes=allowances.list_restore_notes(access, call))

    @always_returns_observation
    def observe(self, access: ConnectionConfig, call: ActionCall, attempt: AttemptContext | None = None) -> Observation:
        """Observe whether the restore, preview or safety copy is complete or in progress."""
        if call.action in (PREVIEW_RESTORE.name, DELETE_PREVIEW.name):
            return progress.observe_preview(access, call)
        if call.action == SAFETY_COPY.name:
            return progress.observe_safety_copy(access, call, attempt)
        return progress.observe_restore(access, attempt)

    @always_returns_outcome
    def apply(self, access: ConnectionConfig, call: ActionCall, attempt: AttemptContext) -> Outcome:
        """Send the action's request. Success means that Neon started it; its operations show completion."""
        try:
            return ACTION_HANDLERS[call.action](access, call, attempt)
        except RestoreNotReadyError as error:
            return error.outcome

    def verify(self, access: ConnectionConfig, call: ActionCall, attempt: AttemptContext) -> Verification:
        """Verify that the call's Neon operations have finished. List each for display as done, running or failed."""
        observation = self.observe(access, call, attempt)
        mark_by_status = {"finished": "done", "skipped": "done", "failed": "failed", "cancelled": "failed"}
        display_lines = []
        for name, value in observation.readings.items():
            is_operation = value in OPERATION_STATUSES  # other readings hold details such as the branch name
            if is_operation:
                mark = mark_by_status.get(value, "running")
                display_lines.append((mark, f"{name}: {value}"))

        if observation.state is ObservedState.DESIRED:
            display_lines = display_lines or [("done", observation.summary)]
            return Verification(VerificationStatus.SATISFIED, observation.summary, tuple(display_lines))
        has_failed = progress.FAILURE_READING_KEY in observation.readings
        status = VerificationStatus.VIOLATED if has_failed else VerificationStatus.NOT_YET
        return Verification(status, observation.summary, tuple(display_lines), cause=observation.cause)

    @always_returns_check_result
    def run_check(self, access: ConnectionConfig, call: ActionCall) -> CheckResult:
        return verification.run_check(access, call)

    def preview_data_loss(self, access: ConnectionConfig, call: ActionCall) -> DestructivePreview | None:
        """Describe the data that a restore loses and what Neon preserves. Raises ProviderError."""
        if self.action(call.action).risk is not Risk.DESTRUCTIVE:
            return None
        return losses.build_destructive_preview(access, call)

    def inverse_of(self, call: ActionCall, baseline: Observation) -> ActionCall | None:
        """Return the call that deletes the preview branch, unless `baseline` shows that it existed before the step."""
        had_requested_preview = baseline.state is ObservedState.DESIRED
        already_existed = had_requested_preview or "id" in baseline.readings  # or another branch had that name
        if call.action != PREVIEW_RESTORE.name or already_existed:
            return None
        return ActionCall(DELETE_PREVIEW.name, {"name": call.parameters["name"]})

    def list_lasting_effects(self, call: ActionCall) -> Sequence[str]:
        """List what a restore does not revert, and its side effects."""
        if self.action(call.action).risk is not Risk.DESTRUCTIVE:
            return ()
        if call.action == RESTORE_SNAPSHOT.name:
            action_note = (
                "The branch ID changes, but the connection string does not. Update any tools that reference "
                "the branch by ID."
            )
        else:
            action_note = "Child branches move under the preserved branch."
        return (
            "A restore overwrites all databases on the branch and drops open connections. Applications must reconnect.",
            "Emails, payments and files created outside the database after the restore point are not reverted.",
            action_note,
        )

    def link(self, access: ConnectionConfig, call: ActionCall) -> str:
        """Return the URL of the project's branch list in the Neon console."""
        project_id = access.settings.get("project_id", "")
        if access.base_url not in ("", self.default_base_url) or not project_id:
            return ""
        return self._get_console_url(access)

    def _get_console_url(self, access: ConnectionConfig) -> str:
        return f"{self.default_base_url}/app/projects/{access.settings.get('project_id')}/branches"


OPERATION_STATUSES = {"scheduling", "running", "finished", "failed", "error", "cancelling", "cancelled", "skipped"}
