"""Convex: deploy a known commit through its pipeline, keep and put back snapshots, pause, ask functions."""

from __future__ import annotations

import time
from collections.abc import Sequence
from dataclasses import replace
from datetime import UTC, datetime

from apps.providers.adapters.convex import functions, pause, preflight, redeploy, snapshot_import, snapshots
from apps.providers.adapters.convex.client import moment_of
from rollback_portal.sdk.account_identity.account import Account, plain_address
from rollback_portal.sdk.capabilities.backups import Backup
from rollback_portal.sdk.check_support import ends_in_a_check_result
from rollback_portal.sdk.contract import (
    Access,
    Action,
    Airlock,
    Call,
    Check,
    CheckResult,
    Field,
    Finding,
    IdempotencyClass,
    Observation,
    Outcome,
    Parameter,
    Proof,
    Provider,
    ProviderError,
    Reversibility,
    Risk,
    Seen,
    Sending,
    Verification,
)
from rollback_portal.sdk.outcomes import ends_in_an_observation, ends_in_an_outcome, quoted

LOOKING_SECONDS = 10.0
REDEPLOY = Action(
    name="redeploy",
    title="Deploy a known commit again",
    parameters=(Parameter("commit", "Commit", help="7 to 40 hex digits."),),
    risk=Risk.DISRUPTIVE,
    idempotency_class=IdempotencyClass.ABSOLUTE,
    undo="Deploy the newer commit again. Data and environment variables stay as they are.",
    usual_seconds=180,
    gives_up_seconds=1200,
    settle_seconds=90,
    changes_release=True,
)
EXPORT = Action(
    name="export_snapshot",
    title="Keep a snapshot of the data",
    parameters=(
        Parameter(
            "max_age_minutes", "No longer used", kind="number", required=False,
            help="Every step makes a snapshot of its own. Older playbooks may still name it.",
        ),
        Parameter("include_storage", "With files", kind="yes_no", required=False),
    ),
    risk=Risk.SAFE,
    idempotency_class=IdempotencyClass.FINDABLE,
    undo="A snapshot harms nothing; it expires automatically.",
    usual_seconds=60,
    gives_up_seconds=1800,
    settle_seconds=5,
    max_attempts=60,  # one that somebody else has begun is waited for, ten seconds at a time
    keeps_copy=True,
)  # fmt: skip
IMPORT = Action(
    name="import_snapshot",
    title="Put a snapshot of the data back",
    parameters=(
        Parameter(
            "snapshot", "Snapshot", help="Its number, as “export_snapshot” and the preflight tell it.", is_backup=True
        ),
        Parameter(
            "mode", "Tables that the snapshot lacks", kind="choice", required=False, choices=("replace", "replaceAll"),
            help="replace keeps them (usual), replaceAll empties them.",
        ),
    ),
    risk=Risk.DESTRUCTIVE,
    idempotency_class=IdempotencyClass.UNREPEATABLE,
    undo="Put back the snapshot that was kept just before.",
    usual_seconds=120,
    gives_up_seconds=3600,
    settle_seconds=2,
    interruptible=False,
    call_seconds=900,  # the snapshot passes through the portal, and Convex reads it before it asks for confirmation
    reversibility=Reversibility.BY_HAND,
    lost="Everything that was written to Convex since the snapshot was taken.",
)  # fmt: skip
PAUSE = Action(
    name="pause",
    title="Pause the deployment",
    parameters=(),
    risk=Risk.DISRUPTIVE,
    idempotency_class=IdempotencyClass.ABSOLUTE,
    undo="Let the deployment go on.",
    usual_seconds=2,
    gives_up_seconds=60,
    settle_seconds=2,
    inverse="unpause",
    reversibility=Reversibility.AUTOMATIC,
)
UNPAUSE = replace(PAUSE, name="unpause", title="Let the deployment go on", undo="Pause it again.", inverse="pause")
WANTED = {PAUSE.name: pause.PAUSED, UNPAUSE.name: pause.RUNNING}
QUERY = Check(
    "query",
    "Ask a public query function",
    (
        Parameter("function", "Function", help="users:getUserByClerkId"),
        Parameter("args", "Arguments", kind="json", required=False),
        Parameter("equals", "Value it must give", kind="json", required=False),
        Parameter("contains", "Text in the value", required=False),
    ),
)
HEALTH = Check("health", "The deployment answers")


class Convex(Provider):
    """One Convex deployment."""

    slug = "convex"
    name = "Convex"
    settings = (
        Field("deployment", "Deployment", placeholder="happy-animal-123"),
        Field("version_query", "Query that tells the commit", required=False, placeholder="version:current"),
        Field("pipeline", "Pipeline", required=False, placeholder="owner/repository/deploy-convex.yml"),
        Field("pipeline_ref", "Branch of the pipeline", required=False, placeholder="main"),
        Field(
            "pipeline_url",
            "Address of GitHub's API",
            required=False,
            kind="url",
            help="Only for a GitHub Enterprise Server: https://github.example.com/api/v3",
        ),
    )
    credentials = (
        Field("deploy_key", "Deploy key", help="Of the production deployment: prod:…"),
        Field("pipeline_token", "GitHub token", required=False, help="May run workflows: Actions, read and write."),
    )
    actions = (REDEPLOY, EXPORT, IMPORT, PAUSE, UNPAUSE)
    checks = (QUERY, HEALTH)
    default_base_url = "https://<deployment>.convex.cloud"
    roles = ("backend", "database")
    support = "support@convex.dev"

    def accounts(self, access: Access) -> tuple[Account, ...]:
        """Return the deployment: by its name, and by the address that is called, whatever the name says."""
        address = self.address_of(access)
        deployment = access.settings.get("deployment", "")
        return (Account.of(self.slug, address, deployment=deployment, server=plain_address(address)),)

    def problems(self, call: Call) -> Sequence[str]:
        """Refuse what does not name a commit or a snapshot."""
        if found := super().problems(call):
            return found
        given = call.parameters
        if call.action == REDEPLOY.name:
            return [text for text in (redeploy.commit_problem(given["commit"]),) if text]
        if call.action == IMPORT.name and not given["snapshot"].isdecimal():
            return [f"“{quoted(given['snapshot'])}” is not a snapshot: its name has only digits."]
        return ()

    def check(self, access: Access) -> list[Finding]:
        """Sign in, name the deployment, look for snapshots, version and pipeline; change nothing."""
        return preflight.findings(access)

    def backups(self, access: Access) -> Sequence[Backup]:
        """Return the newest snapshot with its size and tables: Convex names no other. Raises ProviderError."""
        return snapshot_import.listed(access)

    @ends_in_an_observation
    def observe(self, access: Access, call: Call, sending: Sending | None = None) -> Observation:
        """Ask which commit runs, whether it is paused, or for this step's snapshot; an import leaves no mark."""
        if call.action == REDEPLOY.name:
            return redeploy.observed(access, call.parameters["commit"])
        if call.action in WANTED:
            return pause.observed(access, WANTED[call.action])
        if call.action == EXPORT.name:
            return snapshots.observed(access, sending)
        return Observation(Seen.UNREADABLE, "Which import is ours cannot be told: look at the imports in Convex.")

    @ends_in_an_outcome
    def apply(self, access: Access, call: Call, sending: Sending) -> Outcome:
        """Start the pipeline, request an export, upload and confirm an import, or pause."""
        if call.action in WANTED:
            return pause.switch(access, sending, WANTED[call.action])
        if call.action == REDEPLOY.name:
            return redeploy.deploy(access, sending, call.parameters["commit"])
        if call.action == IMPORT.name:
            stamp, mode = int(call.parameters["snapshot"]), call.parameters.get("mode") or "replace"
            return snapshot_import.put_back(access, sending, stamp, mode)
        return snapshots.export(access, sending, include_storage=bool(call.parameters.get("include_storage")))

    def verify(self, access: Access, call: Call, sending: Sending) -> Verification:
        """Look again; an import is proven by the state of the newest one."""
        if call.action != IMPORT.name:
            return super().verify(access, call, sending)
        try:
            return snapshots.newest_import(access)
        except ProviderError as error:
            return Verification(Proof.NOT_YET, str(error))

    @ends_in_a_check_result
    def examine(self, access: Access, call: Call) -> CheckResult:
        """Ask a public function as anybody could, or whether the deployment answers."""
        return functions.function(access, call) if call.action == QUERY.name else functions.health(access)

    def inverse_of(self, call: Call, baseline: Observation) -> Call | None:
        """Return the call that puts a deployment back to running or paused."""
        known = call.action in WANTED and baseline.seen is Seen.OTHER and baseline.readings["state"] in WANTED.values()
        return Call(self.action(call.action).inverse, {}) if known else None

    def airlock(self, access: Access, call: Call) -> Airlock | None:
        """Say since when everything is lost, and which snapshot brings it back."""
        if call.action != IMPORT.name:
            return None
        stamp = int(call.parameters["snapshot"])
        taken, refusals = moment_of(stamp), []
        try:
            snapshot_import.fetched(access, stamp, time.monotonic() + LOOKING_SECONDS, only_look=True)
        except snapshot_import.Stopped as stopped:
            refusals = [stopped.outcome.message]
        copy = "A snapshot that an earlier step of this run makes (export_snapshot); nothing is imported without it."
        loses = f"Everything written to Convex since {taken:%Y-%m-%d %H:%M} UTC, in every table of the snapshot."
        return Airlock(loses, copy, lost_from=taken, lost_until=datetime.now(UTC), refusals=refusals)

    def what_stays(self, call: Call) -> Sequence[str]:
        """Say what each action leaves as it is."""
        if call.action == REDEPLOY.name:
            return ("Data, environment variables and scheduled functions stay as they are.",)
        if call.action == IMPORT.name:
            return ("Code, environment variables, scheduled functions and stored files stay as they are.",)
        if call.action == PAUSE.name:
            return ("Scheduled functions wait and run when it goes on; cron jobs of that time are skipped.",)
        return ()

    def link(self, access: Access, call: Call) -> str:
        """The deployment in Convex' dashboard."""
        return f"https://dashboard.convex.dev/d/{access.settings.get('deployment', '')}"
