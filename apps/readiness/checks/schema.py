"""Checks that the target and the live release can run against the present database schema.

Only a check that a user asks for reads the database. Any other uses the stored snapshots.
An incompatibility is `at_risk`, because a proposal is accepted with a loss that approvers must accept.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace

from django.urls import reverse

from apps.databases.evidence import Database, Gap, list_databases
from apps.databases.exemptions import find_no_database_record, has_database_connection
from apps.databases.reading import read_now
from apps.databases.setup import find_setup_step
from apps.deployments.models import Deployment, Environment
from apps.readiness.checks.connection_problems import build_connection_result, build_role_fix
from apps.readiness.context import CheckContext
from apps.readiness.fixes import Fix, FixAction
from apps.readiness.results import CheckName, CheckResult, ReadinessState
from apps.rollbacks.planning import (
    SchemaVerdict,
    assess_live_release,
    assess_target,
    describe_read_time,
    list_pending_undos,
)

INCOMPATIBLE_FIX = "If the target does not use these objects, record that."
MIGRATION_FIX = "Review the migrations. If one was reversed or wrongly reported, record that on the schema page."
REPAIR_FIX = "Review the repair SQL on the schema page."
HISTORY_REPAIR_FIX = "The schema page has SQL that resets the migration history. Run it only when you roll back."
HISTORY_RESET_FIX = "Run the SQL on the schema page just before the next deployment, then read the schema again."
LIVE_RELEASE_FIX = "Deploy a release that fits the schema, reverse the migrations, or record the unused objects."
LIVE_RELEASE_CAUSE_PREFIX = "schema_changed_under_live:"
NO_EVIDENCE_FIX = "Connect the database, report migrations with each deployment, or record that there is none."
READ_NOW_FIX = "Read the schema now."
NEXT_RELEASE_FIX = "Review the migrations since the target."
UNREADABLE_FIX = "Let the connection read the migration history, or record that no migrations run at start-up."
CONNECT_DATABASE_FIX = "Add a connection that can read the schema, or report migrations with each deployment."


def run(context: CheckContext) -> Iterator[CheckResult]:
    """Check that the live release and the release to roll back to can run on the current database schema.

    A database that cannot be read is reported separately, with an unknown result.
    """
    environment = context.environment
    target = context.target
    if context.is_requested:  # a user asked for this check; otherwise the stored schema is used
        read_now(environment)
    url = reverse("schema:detail", args=[environment.service.slug, environment.name])
    if environment.live and (live_verdict := assess_live_release(environment.live)).breaking_changes:
        fix = _build_exemption_fix(LIVE_RELEASE_FIX, live_verdict, f"{url}?target={environment.live_id}")
        cause = f"{LIVE_RELEASE_CAUSE_PREFIX}{environment.pk}"
        yield CheckResult(CheckName.SCHEMA, ReadinessState.AT_RISK, _describe(live_verdict), cause, fix)
    if warning := describe_history_resets(environment):
        fix = Fix(HISTORY_RESET_FIX, f"{url}#undo", FixAction.VIEW_SQL)
        yield CheckResult(CheckName.SCHEMA, ReadinessState.AT_RISK, warning, f"history_reset:{environment.pk}", fix)
    if target is None:
        return

    current_deployment = environment.rollback_source(target)
    verdict = assess_target(target, current_deployment)
    unreadable_database = verdict.evidence.failing_database if verdict.evidence else None
    has_known_incompatibility = not verdict.is_satisfied
    if has_known_incompatibility:
        deduplication_key = get_incompatibility_cause(environment, current_deployment)
        fix = _build_exemption_fix(INCOMPATIBLE_FIX, verdict, url)
        if verdict.repair.repairs:
            fix = Fix(REPAIR_FIX, f"{url}#schema", FixAction.VIEW_SQL)
        if verdict.breaking_changes and all(assessed.change.history_repair for assessed in verdict.breaking_changes):
            fix = Fix(HISTORY_REPAIR_FIX, f"{url}#schema", FixAction.VIEW_SQL)
        yield CheckResult(CheckName.SCHEMA, ReadinessState.AT_RISK, _describe(verdict), deduplication_key, fix)
    elif unreadable_database is None:
        yield from _check_without_known_risk(context, verdict, url)

    if unreadable_database:
        message = verdict.unknown_reason if has_known_incompatibility else _describe(verdict)
        yield _report_failed_read(unreadable_database, message, f"{url}#databases")


def _report_failed_read(database: Database, message: str, url: str) -> CheckResult:
    connection = database.connection
    result = build_connection_result(CheckName.SCHEMA, ReadinessState.UNKNOWN, message, connection)
    if not database.hosted_name:
        instruction = f"Check the database and the connection “{connection.name}”."
        return replace(result, fix=Fix(instruction, url, FixAction.VIEW_DETAILS))
    if connection.runner and not connection.runner.is_available:
        return result
    # The hosting connection still works, so this is a problem of its own. The runner's error names the remedy.
    fix = Fix(f"“{database.name}”: {database.error}", url, FixAction.READ_SCHEMA)
    return CheckResult(CheckName.SCHEMA, ReadinessState.UNKNOWN, message, f"schema_unreadable:{connection.pk}", fix)


def _build_exemption_fix(instruction: str, verdict: SchemaVerdict, url: str) -> Fix:
    if verdict.breaking_changes:
        return Fix(instruction, f"{url}#new-exemption", FixAction.RECORD_EXEMPTION)
    return Fix(MIGRATION_FIX, f"{url}#schema", FixAction.REVIEW_SCHEMA)


def describe_history_resets(environment: Environment) -> str:
    """Return what the next deployment needs because a migration history was reset, or ""."""
    undos = list_pending_undos(list_databases(environment.pk))
    return " ".join(undo.history_warning for undo in undos if undo.history_warning)


def _describe(verdict: SchemaVerdict) -> str:
    return f"{verdict.because} {describe_read_time(verdict.evidence)}".strip()


def get_incompatibility_cause(environment: Environment, current_deployment: Deployment | None) -> str:
    """Return a deduplication key, so that an incompatibility is notified once for each release that goes live."""
    # A deployment's own ID can change when duplicates are merged, so prefer the record of when it first went live.
    first_time_live = current_deployment.live_periods.order_by("started_at").first() if current_deployment else None
    subject = first_time_live or current_deployment or environment
    return f"schema_incompatible:{subject.pk}"


def _check_without_known_risk(context: CheckContext, verdict: SchemaVerdict, url: str) -> Iterator[CheckResult]:
    """Report a schema with no known incompatibility: as ready, or as unknown if there is too little data to tell."""
    environment = context.environment
    if not verdict.unknown_reason:
        value = "No database" if verdict.has_no_database else "Compatible"
        yield CheckResult(CheckName.SCHEMA, ReadinessState.READY, _describe(verdict), value=value)
        return
    # `evidence` comes from snapshots of a connected database's schema. `gap` says why they are inconclusive.
    snapshot_problem = verdict.evidence.gap if verdict.evidence else None
    record = None if verdict.has_evidence else find_no_database_record(environment.pk)
    if record and record.needs_confirmation:
        message = "The environment is recorded as having no database. Confirm that on the Database schema page."
        yield CheckResult(CheckName.SCHEMA, ReadinessState.READY, message, value="No database (unconfirmed)")
        return
    fix = _build_evidence_fix(context, verdict, snapshot_problem, url)
    deduplication_key = f"schema_unknown:{environment.pk}"
    yield CheckResult(CheckName.SCHEMA, ReadinessState.UNKNOWN, _describe(verdict), deduplication_key, fix)


def _build_evidence_fix(context: CheckContext, verdict: SchemaVerdict, gap: Gap | None, url: str) -> Fix:
    if gap in (Gap.NO_BASELINE, Gap.LATE_BASELINE):
        return Fix(NEXT_RELEASE_FIX, f"{url}#schema", FixAction.REVIEW_SCHEMA)
    if gap == Gap.UNREADABLE:
        return Fix(UNREADABLE_FIX, f"{url}#new-exemption", FixAction.RECORD_EXEMPTION)
    if gap:
        return Fix(READ_NOW_FIX, url, FixAction.READ_SCHEMA)
    has_database = verdict.migrations or has_database_connection(context.environment)
    if step := find_setup_step(context.environment):
        if step.url:
            return Fix(step.instruction, step.url, FixAction.ADD_CONNECTION)
        action = FixAction.VIEW_DETAILS if has_database else FixAction.RECORD_NO_DATABASE
        return Fix(step.instruction, url, action, command=step.command)
    if has_database:
        return build_role_fix(context, "database", CONNECT_DATABASE_FIX)
    return Fix(NO_EVIDENCE_FIX, url, FixAction.RECORD_NO_DATABASE)
