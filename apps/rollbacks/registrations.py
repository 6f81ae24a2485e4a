"""Registers this app's callbacks with other apps' hooks, and imports the modules that declare its event handlers."""

from apps.approvals.requests import register_decision_handlers
from apps.deployments.freezes import LIFT_KIND, describe_lift_request, on_lift_approved
from apps.deployments.services import register_archive_blocker
from apps.incidents import lifecycle as incident_lifecycle
from apps.incidents.follow_ups import register_resolution_blocker
from apps.people.users import register_erasure_blocker, register_erasure_cleanup
from apps.providers.connections import hook_received
from apps.releases.tracking import register_cause_resolver
from apps.releases.verification import register_verification_blocker
from apps.rollbacks import (
    blocked_runs,
    blockers,
    checklists,
    commands,
    emergency,
    environment_queue,
    incident_merging,
    lifecycle,
    paused_runs,
    step_requests,
    undone_steps,
    wake,
)
from apps.rollbacks.advice import last_dry_run
from apps.rollbacks.advice.approver_check import check_approvers
from apps.rollbacks.engine import step_approvals
from apps.rollbacks.interventions import results
from apps.rollbacks.outcomes import release_cause
from apps.rollbacks.planning import approval_rules, remarks
from apps.rollbacks.proposals import withdrawal

register_decision_handlers(
    lifecycle.START_APPROVAL_KIND,
    granted=commands.on_start_granted,
    rejected=commands.on_start_rejected,
    expired=lifecycle.expire,
    facts=remarks.list_facts,
    consumes_votes=False,  # a database trigger counts the votes and marks them as used
    emergency=emergency.describe_start,
    predict=check_approvers,
)
for kind in approval_rules.STEP_APPROVAL_KINDS:
    register_decision_handlers(
        kind,
        granted=step_approvals.grant,
        rejected=step_approvals.reject,
        expired=step_approvals.expire,
        facts=step_approvals.get_approval_facts,
        emergency=emergency.describe_step_request,
    )
register_decision_handlers(
    step_requests.RESUME_KIND,
    granted=lifecycle.resume_after_approval,
    facts=paused_runs.get_approval_facts,
    emergency=emergency.describe_step_request,
)
# An operator can ask to skip a stuck step, mark it as done ("adopt") or retry it.
for kind, handler in (
    (step_requests.SKIP_KIND, results.skip),
    (step_requests.ADOPT_KIND, results.adopt),
    (step_requests.RETRY_KIND, results.resend),
):
    register_decision_handlers(
        kind, granted=handler, facts=results.get_approval_facts, emergency=emergency.describe_step_request
    )
# This handler marks the votes as used itself, after it has locked the organisation.
register_decision_handlers(
    LIFT_KIND,
    granted=on_lift_approved,
    facts=blocked_runs.list_facts,
    consumes_votes=False,
    emergency=describe_lift_request,
)


# Webhooks: called once per signed delivery, in the delivery's transaction.
hook_received.connect(wake.on_webhook_received)


# A blocker explains why rollbacks prevent an operation, such as merging incidents or erasing a user.
incident_lifecycle.register_merge_check(incident_merging.get_merge_blocker)
register_resolution_blocker(blockers.describe_pending_cleanup)
register_archive_blocker(blockers.list_unfinished_runs)
register_erasure_blocker(blockers.get_erasure_blocker)
register_cause_resolver(release_cause.find_release_cause)
register_verification_blocker(environment_queue.describe_verification_blocker)

# People: data to delete when a person is erased.
register_erasure_cleanup(last_dry_run.delete_for_person)
