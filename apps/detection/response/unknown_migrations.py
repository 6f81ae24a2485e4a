"""Says why a rollback's migrations are unknown, or returns "". A prediction adds the remedy."""

from __future__ import annotations

from apps.databases.evidence import Gap
from apps.databases.exemptions import find_no_database_record, has_database_connection, is_confirmed_without_database
from apps.deployments.models import Deployment, Environment
from apps.playbooks.definition import Definition, may_revert_code
from apps.rollbacks.planning import SchemaVerdict, assess_live_release, needs_target
from apps.rollbacks.proposals import PreparedProposal

GAPS_CLOSED_BY_A_READ = (Gap.NOT_READ, Gap.DEPLOYING, Gap.OUTDATED)  # the databases are read before every plan
ACCEPT_ADVICE = "or renew the pre-approval and accept the risk"


def describe_for_plan(plan: PreparedProposal) -> str:
    assessment, live = plan.draft.assessment, plan.proposal_input.previous
    verdict = assessment.schema_verdict
    if verdict.unknown_reason or verdict.evidence:
        return verdict.unknown_reason
    if live and plan.draft.effective_target == live and may_revert_code(assessment.outline.definition):
        return _describe_missing_report(live)  # a revert has no target whose schema could be compared
    return ""


def predict_for_verdict(environment: Environment, verdict: SchemaVerdict) -> str:
    if verdict.evidence is None:
        return _add_report_remedy(environment, verdict.unknown_reason)
    if not verdict.unknown_reason or verdict.evidence.gap in GAPS_CLOSED_BY_A_READ:
        return ""
    return f"{verdict.unknown_reason} Review the Database schema page, {ACCEPT_ADVICE}."


def predict_for_next_release(environment: Environment, definition: Definition) -> str:
    """Suppose that the next release reports its migrations only if the live one did."""
    live = environment.live
    if live is None:
        return ""
    if needs_target(definition, environment):
        verdict = assess_live_release(live)
        if verdict.evidence:
            return predict_for_verdict(environment, verdict)
    elif not may_revert_code(definition):
        return ""
    return _add_report_remedy(environment, _describe_missing_report(live))


def _describe_missing_report(live: Deployment) -> str:
    build = live
    if live.is_configuration_change:
        builds = Deployment.objects.filter(environment=live.environment_id, is_configuration_change=False)
        build = builds.filter(deployed_at__lte=live.deployed_at).order_by("-deployed_at").first() or live
    if build.has_migration_report or is_confirmed_without_database(live.environment_id):
        return ""
    return f"Migrations were not reported for {build.version}."


def _add_report_remedy(environment: Environment, reason: str) -> str:
    if not reason:
        return ""
    record = find_no_database_record(environment.pk)
    if record and record.needs_confirmation:
        remedy = "Confirm on the Database schema page that there is no database"
    elif record or has_database_connection(environment):
        remedy = "Report them with each deployment"
    else:
        remedy = "Report them with each deployment, connect the database, record that there is none"
    return f"{reason} {remedy}, {ACCEPT_ADVICE}."
