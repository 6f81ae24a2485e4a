"""Convex adapter: redeploy a commit, export and restore snapshots, pause, and run query checks."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from datetime import UTC, datetime
from http import HTTPStatus

from rollback_portal.adapters.convex import (
    availability,
    functions,
    pause,
    preflight,
    redeploy,
    snapshot_import,
    snapshots,
)
from rollback_portal.adapters.convex.client import from_nanoseconds, get_deployment_name, get_deployment_url
from rollback_portal.sdk.account_identity.account import Account, normalise_url
from rollback_portal.sdk.capabilities.backups import Backup
from rollback_portal.sdk.check_support import always_returns_check_result
from rollback_portal.sdk.contract import (
    Action,
    ActionCall,
    AttemptContext,
    AvailabilityResult,
    Check,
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
    ProviderError,
    ResourceKind,
    Reversibility,
    Risk,
    Verification,
    VerificationStatus,
)
from rollback_portal.sdk.outcomes import always_returns_observation, always_returns_outcome, sanitise_text

REDEPLOY = Action(
    name="redeploy",
    title="Redeploy a commit",
    parameters=(Parameter("commit", "Commit", help="7 to 40 hex digits.", resource=ResourceKind.COMMIT),),
    risk=Risk.DISRUPTIVE,
    idempotency_class=IdempotencyClass.ABSOLUTE,
    undo="Redeploy the newer commit. Data and environment variables are not affected.",
    usual_seconds=180,
    timeout_seconds=1200,
    settle_seconds=90,
    changes_release=True,
)
EXPORT = Action(
    name="export_snapshot",
    title="Export a data snapshot",
    parameters=(
        Parameter(
            "max_age_minutes",
            "Maximum age (deprecated)",
            kind="number",
            required=False,
            help="Ignored: each step creates a new snapshot. Accepted for compatibility with older playbooks.",
        ),
        Parameter("include_storage", "Include file storage", kind="yes_no", required=False),
    ),
    risk=Risk.SAFE,
    idempotency_class=IdempotencyClass.FINDABLE,
    undo="No undo needed. Snapshots expire automatically.",
    usual_seconds=60,
    timeout_seconds=1800,
    settle_seconds=5,
    max_attempts=60,  # waits for an export started elsewhere, ten seconds per attempt
    keeps_copy=True,
    commands=(
        CommandLine(
            "convex export [--prod] --path {file}",
            "Export a Convex snapshot",
            note="The snapshot stays in Convex; no file is written.",
            instructions="",
        ),
    ),
)
IMPORT = Action(
    name="import_snapshot",
    title="Restore a data snapshot",
    parameters=(
        Parameter(
            "snapshot",
            "Snapshot",
            help="The ID of an export or a dashboard backup: the long number in the name of its ZIP file. "
            "Convex lists only the latest of each.",
            is_backup=True,
        ),
        Parameter(
            "mode",
            "Import mode",
            kind="choice",
            required=False,
            choices=("replace", "replaceAll"),
            help="For tables not in the snapshot: replace (default) keeps them, replaceAll clears them.",
        ),
    ),
    risk=Risk.DESTRUCTIVE,
    idempotency_class=IdempotencyClass.UNREPEATABLE,
    undo="Restore the snapshot taken just before the import.",
    usual_seconds=120,
    timeout_seconds=3600,
    settle_seconds=2,
    interruptible=False,
    call_seconds=900,  # the portal relays the snapshot, and Convex parses it before confirmation
    reversibility=Reversibility.BY_HAND,
    lost="All data written to Convex since the snapshot was taken.",
    commands=tuple(
        CommandLine(
            f"convex import {{file}} [--prod] {option}",
            "Restore a Convex snapshot",
            values={"mode": mode},
            unless={"--table": "*"},
            switches="--yes -y",
            note="The action restores a snapshot that Convex keeps, not a local file.",
            instructions="",
        )
        for option, mode in (("--replace", "replace"), ("--replace-all", "replaceAll"))
    ),
)
PAUSE = Action(
    name="pause",
    title="Pause the deployment",
    parameters=(),
    risk=Risk.DISRUPTIVE,
    idempotency_class=IdempotencyClass.ABSOLUTE,
    undo="Resume the deployment.",
    usual_seconds=2,
    timeout_seconds=60,
    settle_seconds=2,
    inverse="unpause",
    reversibility=Reversibility.AUTOMATIC,
)
UNPAUSE = replace(
    PAUSE, name="unpause", title="Resume the deployment", undo="Pause the deployment again.", inverse="pause"
)
DESIRED_STATE_BY_ACTION = {PAUSE.name: pause.PAUSED, UNPAUSE.name: pause.RUNNING}
QUERY_CHECK = Check(
    "query",
    "Run a public query function",
    (
        Parameter("function", "Function", help="In module:function format. For example, users:getUserByClerkId."),
        Parameter("args", "Arguments", kind="json", required=False),
        Parameter("equals", "Expected value", kind="json", required=False),
        Parameter("contains", "Value contains", required=False),
    ),
)
HEALTH_CHECK = Check("health", "Deployment health")


class Convex(Provider):
    """A Convex deployment."""

    slug = "convex"
    name = "Convex"
    settings = (
        Field(
            "deployment",
            "Deployment",
            help="The deployment's URL, from Settings → URL & Deploy Key. Its name is enough only in the US region.",
            placeholder="https://happy-animal-123.eu-west-1.convex.cloud",
        ),
        Field("version_query", "Version query", required=False, placeholder="version:current"),
        Field("pipeline", "Pipeline", required=False, placeholder="owner/repository/deploy-convex.yml"),
        Field("pipeline_ref", "Pipeline branch", required=False, placeholder="main"),
        Field(
            "pipeline_url",
            "GitHub API URL",
            required=False,
            kind="url",
            help="GitHub Enterprise Server only, for example https://github.example.com/api/v3",
        ),
    )
    credentials = (
        Field(
            "deploy_key",
            "Deploy key",
            help="Starts with prod:.",
            source="Convex dashboard → Settings → URL & Deploy Key.",
            scope="For the production deployment: view data, pause, unpause, and view, create, download and import "
            "backups.",
        ),
        Field(
            "pipeline_token",
            "GitHub token",
            required=False,
            source="GitHub → Settings → Developer settings → Fine-grained tokens.",
            scope="“Actions: read and write” for the repository that deploys to Convex.",
        ),
    )
    actions = (REDEPLOY, EXPORT, IMPORT, PAUSE, UNPAUSE)
    checks = (QUERY_CHECK, HEALTH_CHECK)
    default_base_url = "https://<deployment>.convex.cloud"
    roles = ("backend", "database")
    support = "support@convex.dev"

    def address_of(self, access: ConnectionConfig) -> str:
        try:
            return get_deployment_url(access)
        except ProviderError:  # the connection check reports it
            return super().address_of(access)

    def accounts(self, access: ConnectionConfig) -> tuple[Account, ...]:
        """Identify the deployment both by name and by the URL actually called, which may not match the name."""
        url = self.address_of(access)
        deployment = get_deployment_name(access)
        return (Account.from_names(self.slug, url, deployment=deployment, server=normalise_url(url)),)

    def validate_action(self, call: ActionCall) -> Sequence[str]:
        """Validate the commit SHA or snapshot ID."""
        if errors := super().validate_action(call):
            return errors
        parameters = call.parameters
        if call.action == REDEPLOY.name:
            error = redeploy.get_commit_error(parameters["commit"])
            return [error] if error else []
        if call.action == IMPORT.name and not parameters["snapshot"].isdecimal():
            return [f"Invalid snapshot ID “{sanitise_text(parameters['snapshot'])}”: expected digits only."]
        return ()

    def check_connection(self, access: ConnectionConfig) -> list[Finding]:
        """Run the read-only check of the deploy key, deployment, snapshots, version query and pipeline."""
        return preflight.check_connection(access)

    def check_availability(self, access: ConnectionConfig, call: ActionCall) -> AvailabilityResult:
        """Report an import of a snapshot that is too large, or that the deploy key cannot download."""
        if call.action != IMPORT.name or self.validate_action(call):
            return AvailabilityResult()
        return availability.check_import(access, int(call.parameters["snapshot"]))

    def get_manual_procedure(self, access: ConnectionConfig, call: ActionCall) -> ManualProcedure | None:
        """Return the equivalent in the Convex CLI or dashboard."""
        if self.validate_action(call):  # a check, or a parameter that is not known yet
            return None
        return ManualProcedure(availability.list_instructions(access, call), self.link(access, call))

    def adapt_to_manual_step(self, call: ActionCall, manual_call: ActionCall) -> ActionCall | None:
        """Keep the call: an import finds its safety copy by time, whoever took it."""
        return call

    def backups(self, access: ConnectionConfig) -> Sequence[Backup]:
        """Return the latest export and the latest dashboard backup, with size and tables. Raises ProviderError."""
        return snapshot_import.list_backups(access)

    @always_returns_observation
    def observe(self, access: ConnectionConfig, call: ActionCall, attempt: AttemptContext | None = None) -> Observation:
        """Read the running commit, the pause state or this step's export. An import cannot be traced to its step."""
        if call.action == REDEPLOY.name:
            return redeploy.observe_commit(access, call.parameters["commit"])
        if call.action in DESIRED_STATE_BY_ACTION:
            return pause.observe_state(access, DESIRED_STATE_BY_ACTION[call.action])
        if call.action == EXPORT.name:
            return snapshots.observe_export(access, attempt)
        if attempt is None:  # a plan or a dry run, so there is no import to look for
            return Observation(ObservedState.UNREADABLE, "Convex does not report which snapshot the data came from.")
        return Observation(
            ObservedState.UNREADABLE,
            "Could not identify this step's import. Check the imports in the Convex dashboard.",
        )

    @always_returns_outcome
    def apply(self, access: ConnectionConfig, call: ActionCall, attempt: AttemptContext) -> Outcome:
        """Dispatch the pipeline, request an export, upload and confirm an import, or pause or resume."""
        if call.action in DESIRED_STATE_BY_ACTION:
            return pause.set_state(access, attempt, DESIRED_STATE_BY_ACTION[call.action])
        if call.action == REDEPLOY.name:
            return redeploy.dispatch_pipeline(access, attempt, call.parameters["commit"])
        if call.action == IMPORT.name:
            snapshot_id = int(call.parameters["snapshot"])
            mode = call.parameters.get("mode") or "replace"
            return snapshot_import.restore_snapshot(access, attempt, snapshot_id, mode)
        return snapshots.request_export(access, attempt, include_storage=bool(call.parameters.get("include_storage")))

    def verify(self, access: ConnectionConfig, call: ActionCall, attempt: AttemptContext) -> Verification:
        """Observe again. An import is verified by the state of the latest import."""
        if call.action != IMPORT.name:
            return super().verify(access, call, attempt)
        try:
            return snapshots.verify_latest_import(access)
        except ProviderError as error:
            return Verification(VerificationStatus.NOT_YET, str(error), cause=error.cause)

    @always_returns_check_result
    def run_check(self, access: ConnectionConfig, call: ActionCall) -> CheckResult:
        """Run the public query check or the health check."""
        return (
            functions.check_query(access, call) if call.action == QUERY_CHECK.name else functions.check_health(access)
        )

    def inverse_of(self, call: ActionCall, baseline: Observation) -> ActionCall | None:
        """Return the call that undoes a pause or resume, or None. `baseline` was observed before the step ran."""
        is_pause_or_resume = call.action in DESIRED_STATE_BY_ACTION
        was_in_other_state = baseline.state is ObservedState.OTHER  # neither already as desired, nor unreadable
        if not is_pause_or_resume or not was_in_other_state:
            return None
        inverse = self.action(call.action).inverse
        if baseline.readings["state"] != DESIRED_STATE_BY_ACTION[inverse]:
            return None  # no action restores a disabled or suspended deployment, or a usage limit
        return ActionCall(inverse, {})

    def preview_data_loss(self, access: ConnectionConfig, call: ActionCall) -> DestructivePreview | None:
        """Preview the period of data that an import loses and the snapshot that can restore it."""
        if call.action != IMPORT.name:
            return None
        snapshot_id = int(call.parameters["snapshot"])
        created_at = from_nanoseconds(snapshot_id)  # a snapshot's ID is its timestamp
        refusals = []
        try:
            snapshot_import.fetch_size(access, snapshot_id)
        except snapshot_import.ImportAbortedError as error:
            if error.outcome.status != HTTPStatus.FORBIDDEN:  # otherwise a person can restore it
                refusals = [error.outcome.message]
        backup_text = "A snapshot that an earlier step of this run exports. The import does not start without one."
        tables = "every table" if call.parameters.get("mode") == "replaceAll" else "every table in the snapshot"
        loss_text = f"All data written to Convex since {created_at:%Y-%m-%d %H:%M} UTC, in {tables}."
        return DestructivePreview(
            loss_text, backup_text, lost_from=created_at, lost_until=datetime.now(UTC), refusals=refusals
        )

    def list_lasting_effects(self, call: ActionCall) -> Sequence[str]:
        """List what each action leaves unchanged."""
        if call.action == REDEPLOY.name:
            return ("Data, environment variables and scheduled functions are not affected.",)
        if call.action == IMPORT.name:
            return ("Code, environment variables, scheduled functions and stored files are not affected.",)
        if call.action == PAUSE.name:
            return (
                "Scheduled functions run after the deployment resumes. Cron jobs due during the pause are skipped.",
            )
        return ()

    def link(self, access: ConnectionConfig, call: ActionCall) -> str:
        """Return the deployment's URL in the Convex dashboard."""
        return f"https://dashboard.convex.dev/d/{get_deployment_name(access)}"
