"""Reports the result of planning the default playbook.

A refused proposal or a required step that cannot run is not ready. A freeze only delays the run, so it is at risk.
A problem that an earlier check has found is reported under that check.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace
from uuid import UUID

from django.urls import reverse

from apps.core.exceptions import ApplicationError
from apps.deployments.freezes import find_blocks_in_environment
from apps.deployments.models import ROLES, Freeze
from apps.playbooks.definition import Definition, OnFailure
from apps.providers.models import Connection
from apps.readiness.authorisation import Authorisation
from apps.readiness.checks.automatic_rollbacks import check_automatic_rollbacks
from apps.readiness.checks.backup import get_missing_backup_cause
from apps.readiness.checks.connection_problems import build_connection_result, build_role_fix, get_credentials_cause
from apps.readiness.checks.freezes import describe_lifting
from apps.readiness.context import CheckContext
from apps.readiness.fixes import Fix, FixAction
from apps.readiness.links import get_dry_run_url, get_step_url
from apps.readiness.results import (
    TARGET_MISMATCH_CODE,
    CheckName,
    CheckResult,
    ReadinessState,
    build_fingerprint,
    classify_failure,
)
from apps.readiness.stored_results import make_storable
from apps.releases.targets import store_mismatches
from apps.rollbacks.advice import FailedRead, PlanPreview
from apps.rollbacks.models import Rollback
from apps.rollbacks.planning import (
    PlannedStep,
    StepRejectedError,
    StepSpec,
    get_playbook_name,
    is_access_failure,
    list_preconditions,
    list_with_missing_roles,
    may_refuse_proposal,
    switches_release,
)
from apps.rollbacks.states import EXCLUSIVE_STATES, PROGRESSING_STATES
from rollback_portal.sdk.contract import IdempotencyClass
from rollback_portal.sdk.results import INCONCLUSIVE_CATEGORIES
from rollback_portal.text import join_names

REFUSAL_MESSAGE = "A rollback would be refused."
DRY_RUN_INSTRUCTION = "Fix this problem or edit the playbook, then confirm it with a dry run."


def run(context: CheckContext) -> Iterator[CheckResult]:
    """Check that the default playbook can be planned. Yield its problems or, if it has none, one overall result.

    Without a plan there is no overall result.
    """
    definition = context.definition
    plan = context.plan  # None if there is no release to roll back to, or the planner crashed
    if definition is None:
        yield _build_missing_result(context)
        return

    possible_problems = [
        _check_selection(context, definition),
        _check_git_file(context),
        _check_freezes(context),
        _check_stopped_run(context),
    ]
    problems = [result for result in possible_problems if result is not None]
    if plan:
        if plan.refusal:
            problems.append(_build_refusal_result(context, plan.refusal))
        problems += [_build_read_result(context, failed_read) for failed_read in plan.failed_reads]
        problems += [_build_mismatch_result(context, spec) for spec in plan.steps if "mismatches" in spec]
        problems += check_automatic_rollbacks(context)
        _store_mismatches(context, plan)
        yield from _check_manual_switches(context, plan)

    if problems:
        yield from problems
    elif plan:
        coverage_gap = _check_coverage(context, plan)  # set if part of the plan could not be checked
        message = f"“{definition.name}” can be planned."
        result = coverage_gap or CheckResult(CheckName.PLAYBOOK, ReadinessState.READY, message, value=definition.name)
        yield replace(result, message=f"{result.message} {_describe_manual_steps(plan)}".strip())


def _check_manual_switches(context: CheckContext, plan: PlanPreview) -> Iterator[CheckResult]:
    """Report a target that the portal cannot switch to, as when the host's plan does not reach back that far."""
    for spec in plan.steps:
        if context.target and spec.get("changes_release") and "unavailable_reason" in spec:
            connection = _get_connection(context, spec["connection"]["id"])
            credentials_problem = _find_earlier_result(context, get_credentials_cause(connection))
            if credentials_problem and credentials_problem.state == ReadinessState.NOT_READY:
                continue  # that result names the cause and its fix
            message = f"A person would have to switch to {context.target.version}. {spec['unavailable_reason']}"
            fix = _build_dry_run_fix(context, "Read the manual step's instructions in a dry run.")
            cause = _get_cause(context, "manual_switch")
            is_rolled_back = bool(context.host_report and context.host_report.pinned)  # the next release clears it
            yield CheckResult(CheckName.TARGET, ReadinessState.AT_RISK, message, cause, fix, is_expected=is_rolled_back)


def _describe_manual_steps(plan: PlanPreview) -> str:
    """Name the unavailable steps. Apart from a switch they are no risk, because the plan has instructions."""
    labels = [f"step {spec['position']} ({spec['name']})" for spec in plan.steps if "unavailable_reason" in spec]
    return f"A person must perform {join_names(labels, 'and')}, which the portal cannot run here." if labels else ""


def _build_missing_result(context: CheckContext) -> CheckResult:
    message = "No published rollback playbook can run with this environment's connections."
    fix = Fix(
        "Publish a rollback playbook that uses the environment's connections.",
        reverse("playbooks:new", fragment="id_name"),
        FixAction.CREATE_PLAYBOOK,
    )
    if "hosting" not in context.environment.connected_roles:
        fix = build_role_fix(context, "hosting", "Add a hosting connection to the environment.")
    return CheckResult(CheckName.PLAYBOOK, ReadinessState.NOT_READY, message, _get_cause(context, "no_playbook"), fix)


def _check_selection(context: CheckContext, default: Definition) -> CheckResult | None:
    """Return a problem if a rollback would use `default` only because the intended playbook cannot run here."""
    environment = context.environment
    service_slugs = environment.service.known_slugs
    requested_slug = environment.live.playbook if environment.live else ""  # named when registering the release
    if requested_slug == default.slug:
        return None

    # A playbook that was requested or fits better may be unusable only because the environment lacks a connection.
    for playbook, alternative, missing_roles in list_with_missing_roles(context.environment, "rollback"):
        if not missing_roles:
            continue
        if playbook.slug == requested_slug or _is_better_fit(context, alternative, default):
            roles = join_names([ROLES[role] for role in missing_roles], "and")
            fix = build_role_fix(
                context, next(iter(missing_roles)), f"Add the missing connections to the environment: {roles}."
            )
            return _build_selection_result(context, f"“{playbook.name}” lacks a connection.", fix)

    if requested_slug:
        fix = Fix(
            "Publish that playbook, or name another when you register releases.",
            reverse("playbooks:list"),
            FixAction.CHOOSE_PLAYBOOK,
        )
        return _build_selection_result(context, "The playbook registered for the live release is not available.", fix)
    if not default.applies_to.includes_service(service_slugs):
        fix = Fix(
            "Publish a rollback playbook that applies to this service.",
            reverse("playbooks:new", fragment="id_name"),
            FixAction.CREATE_PLAYBOOK,
        )
        return _build_selection_result(context, "The available playbooks apply only to other services.", fix)
    return None


def _is_better_fit(context: CheckContext, candidate: Definition, default: Definition) -> bool:
    """Return True if `candidate` should be preferred in production, because only it is written for this service."""
    if not context.environment.is_production or not switches_release(candidate, context.environment):
        return False
    service_slugs = context.environment.service.known_slugs
    candidate_names_service = any(slug in service_slugs for slug in candidate.applies_to.services)
    default_names_service = any(slug in service_slugs for slug in default.applies_to.services)
    return candidate_names_service and not default_names_service


def _build_selection_result(context: CheckContext, reason: str, fix: Fix) -> CheckResult:
    assert context.definition is not None
    message = f"{reason} A rollback would use “{context.definition.name}”."
    return CheckResult(CheckName.PLAYBOOK, ReadinessState.AT_RISK, message, _get_cause(context, "other_playbook"), fix)


def _check_git_file(context: CheckContext) -> CheckResult | None:
    """Return a problem if a proposal would use a playbook that was deleted in Git."""
    assert context.revision is not None
    playbook = context.revision.playbook
    if playbook.file_deleted_at is None:
        return None
    message = f"A rollback would use “{playbook.name}”, which was deleted in Git."
    url = reverse("playbooks:playbook", args=[playbook.slug])
    fix = Fix(
        "Restore its file, unlink it from Git, or replace it with another playbook.", url, FixAction.EDIT_PLAYBOOK
    )
    return CheckResult(CheckName.PLAYBOOK, ReadinessState.AT_RISK, message, f"playbook_deleted:{playbook.pk}", fix)


def _check_freezes(context: CheckContext) -> CheckResult | None:
    """Return a problem if a rollback freeze covers the environment, or a resource that the plan changes."""
    environment = context.environment
    freeze = Freeze.objects.active().covering(environment).filter(stops="rollbacks").order_by("pk").first()
    reason = "A rollback freeze covers this environment."
    if freeze is None and context.plan:
        freeze = _find_resource_freeze(context, context.plan)
        reason = "A rollback freeze covers a resource that the playbook changes."
    if freeze is None:
        return None
    lifting = describe_lifting(Authorisation(context), freeze)
    message = f"{reason} An approved rollback would wait until it is lifted. {lifting}"
    fix = Fix(
        "Lift the freeze when it is no longer needed.",
        reverse("freezes:list", fragment=str(freeze.pk)),
        FixAction.LIFT_FREEZE,
    )
    return CheckResult(CheckName.PLAYBOOK, ReadinessState.AT_RISK, message, f"freeze:{freeze.pk}", fix)


def _check_stopped_run(context: CheckContext) -> CheckResult | None:
    """Return a problem if a run that waits for a user holds the environment."""
    runs = Rollback.objects.filter(environment=context.environment, state__in=EXCLUSIVE_STATES - PROGRESSING_STATES)
    stopped_run = runs.first()
    if stopped_run is None:
        return None
    message = "A stopped run holds this environment. Another rollback would wait until it ends."
    fix = Fix("Continue or cancel that run.", stopped_run.get_absolute_url(), FixAction.OPEN_RUN)
    return CheckResult(CheckName.PLAYBOOK, ReadinessState.AT_RISK, message, f"stopped_run:{stopped_run.pk}", fix)


def _find_resource_freeze(context: CheckContext, plan: PlanPreview) -> Freeze | None:
    """Return the first freeze that blocks a connection through which the plan makes changes."""
    connection_ids = {PlannedStep(spec).mutating_connection_id for spec in plan.steps}
    connection_ids.discard("")  # from steps that change nothing
    blocks = find_blocks_in_environment(context.environment, connection_ids)
    return next((block.freeze for block in blocks), None)


def _store_mismatches(context: CheckContext, plan: PlanPreview) -> None:
    """Let advice show them with the target. A plan that is incomplete does not clear earlier ones."""
    mismatches = [make_storable(text) for spec in plan.steps for text in spec.get("mismatches", ())]
    is_complete = not plan.refusal and not plan.failed_reads
    if context.target and not context.keeps_release and (mismatches or is_complete):
        store_mismatches(context.environment, context.target, mismatches)


def _build_mismatch_result(context: CheckContext, spec: StepSpec) -> CheckResult:
    """Report that the target no longer fits its surroundings, as after a change of port or static files."""
    headline = "The target does not fit today's ports, settings or files."
    message = " ".join(
        [headline, "A person must accept that, so no rollback starts automatically.", *spec["mismatches"]]
    )
    fix = _build_dry_run_fix(context, "Review it in a dry run.")
    cause = _get_cause(context, TARGET_MISMATCH_CODE)
    return CheckResult(CheckName.PLAYBOOK, ReadinessState.AT_RISK, message, cause, fix)


def _build_refusal_result(context: CheckContext, refusal: ApplicationError) -> CheckResult:
    """Report that the planner refused the rollback, blaming the most specific cause that is known."""
    message = f"{REFUSAL_MESSAGE} {refusal.message}"
    if isinstance(refusal, StepRejectedError):
        connection = _get_connection(context, refusal.connection_id)
        state = classify_failure(is_conclusive=refusal.is_conclusive, stops_run=True)
        connection_result = build_connection_result(CheckName.PLAYBOOK, state, message, connection)
        if earlier_result := _find_rejection_reason(context, refusal, connection.pk, connection_result.cause):
            # Another check has found the reason, such as bad credentials, so report the refusal under its result.
            message = f"{earlier_result.message} {REFUSAL_MESSAGE}"
            return replace(earlier_result, state=state, message=message)
        if refusal.is_access_failure or not refusal.is_conclusive:  # the connection is at fault, not the step
            return connection_result

    cause = _get_cause(context, "plan_refused")
    fix = _build_refusal_fix(context, refusal)
    return CheckResult(CheckName.PLAYBOOK, ReadinessState.NOT_READY, message, cause, fix)


def _build_refusal_fix(context: CheckContext, refusal: ApplicationError) -> Fix:
    if isinstance(refusal, StepRejectedError):
        return _build_step_fix(context, refusal.step_name)
    if refusal.code == "public_url_required":
        url = f"{context.settings_url}#id_public_url"
        return Fix("Enter the environment's public URL.", url, FixAction.EDIT_SETTING)
    return _build_dry_run_fix(context)


def _build_step_fix(context: CheckContext, step_name: str) -> Fix:
    assert context.revision is not None
    url = get_step_url(context.revision, step_name)
    return Fix("Fix this problem at the provider, or edit the step. Then check again.", url, FixAction.EDIT_PLAYBOOK)


def _find_rejection_reason(
    context: CheckContext, refusal: StepRejectedError, connection_id: UUID, connection_cause: str
) -> CheckResult | None:
    """Return the result of an earlier check that explains why a step was rejected, or None.

    `connection_cause` is the key under which checks report failures of the step's connection.
    """
    has_runner_problem = connection_cause in context.root_causes  # the runner check records this
    if refusal.is_access_failure or has_runner_problem:
        return _find_earlier_result(context, connection_cause)
    # The connection works. The step may have been rejected because it has no backup to restore.
    return _find_earlier_result(context, get_missing_backup_cause(connection_id))


def _build_read_result(context: CheckContext, failed_read: FailedRead) -> CheckResult:
    """Report that the planner could not read a step's current state from its provider."""
    step = failed_read.step
    connection = _get_connection(context, step["connection"]["id"])
    message = f"Step {step['position']} ({step['name']}): {failed_read.message}"
    is_connection_failure = is_access_failure(failed_read.cause)
    is_conclusive = failed_read.cause.category not in INCONCLUSIVE_CATEGORIES
    fingerprint = build_fingerprint(
        step["connection"], get_playbook_name(step), context.revision and context.revision.pk
    )
    if not is_conclusive and (previous_result := context.find_previous_result(fingerprint)):
        return previous_result
    # Any other action is not sent until its state can be read.
    may_run_unread = step["idempotency_class"] == IdempotencyClass.UNREPEATABLE and not is_connection_failure
    stops_run = step["on_failure"] != OnFailure.CONTINUE and not may_run_unread
    state = classify_failure(is_conclusive=is_conclusive, stops_run=stops_run)

    connection_failure_result = build_connection_result(CheckName.PLAYBOOK, state, message, connection)
    if earlier_result := _find_earlier_result(context, connection_failure_result.cause):
        # Another check has reported this connection. Repeat its result; duplicates are merged to the worse state.
        is_explained = earlier_result.state != ReadinessState.UNKNOWN or not is_conclusive
        if is_explained:
            return replace(earlier_result, state=state)
    result = connection_failure_result
    if not is_connection_failure:
        result = replace(
            result, cause=f"step_unreadable:{connection.pk}", fix=_build_step_fix(context, get_playbook_name(step))
        )
    return replace(result, fingerprint=fingerprint) if is_conclusive else result


def _find_earlier_result(context: CheckContext, cause: str) -> CheckResult | None:
    """Return an earlier check's result with the same `cause`, the key that groups results about one problem."""
    root_cause = context.root_causes.get(cause, cause)
    matches = [result for result in context.earlier_results if result.cause == root_cause]
    for result in matches:
        if result.name in (CheckName.CREDENTIALS, CheckName.RUNNER):  # these test the connection itself
            return result
    return matches[0] if matches else None


def _check_coverage(context: CheckContext, plan: PlanPreview) -> CheckResult | None:
    """Return an UNKNOWN result if the plan could only be partly checked, so a real rollback may still be refused."""
    code = "plan_unchecked"
    if context.needs_download:
        code = "target_not_downloaded"  # the check of the target release reports the same code
        reason = "the target would have to be downloaded first"
        instruction = "Start a dry run, which downloads it."
    elif plan.draft is None:  # planning stopped at an input that only a real proposal supplies
        missing_inputs = [spec for spec in plan.definition.inputs if spec.name not in plan.inputs]
        titles = join_names([f"“{spec.title}”" for spec in missing_inputs], "and")
        reason = f"it needs a value for {titles}"
        instruction = "Test it with a dry run. To clear this, add a default value or use another default playbook."
    elif query_step := _find_query_precondition(plan):
        reason = f"step {query_step['position']} queries a database, which only a user may do"
        instruction = "Test it with a dry run. To clear this, set the step's on_failure to ask."
    else:
        return None
    message = f"“{plan.definition.name}” was only partly checked, because {reason}."
    fix = _build_dry_run_fix(context, instruction)
    return CheckResult(CheckName.PLAYBOOK, ReadinessState.UNKNOWN, message, _get_cause(context, code), fix)


def _find_query_precondition(plan: PlanPreview) -> StepSpec | None:
    """Return the first precondition that queries a database and whose failure would block a rollback proposal."""
    for spec in filter(may_refuse_proposal, list_preconditions(plan.steps)):
        planned_step = PlannedStep(spec)
        if planned_step.is_provider_check and planned_step.provider.list_queries(planned_step.check_call):
            return spec
    return None


def _build_dry_run_fix(context: CheckContext, instruction: str = DRY_RUN_INSTRUCTION) -> Fix:
    assert context.revision is not None
    return Fix(instruction, get_dry_run_url(context.environment, context.revision), FixAction.DRY_RUN)


def _get_connection(context: CheckContext, connection_id: str) -> Connection:
    return Connection.objects.get(pk=connection_id, organisation_id=context.environment.organisation_id)


def _get_cause(context: CheckContext, code: str) -> str:
    return f"{code}:{context.environment.pk}"
