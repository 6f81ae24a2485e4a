"""Names each pre-approved rollback that would wait for a person, because its plan has a risk to accept."""

from __future__ import annotations

from collections.abc import Iterator

from django.urls import reverse

from apps.detection.models import Watch
from apps.detection.pre_approvals import PreApprovalState, load_statuses
from apps.playbooks.library import get_definition
from apps.playbooks.models import Revision
from apps.readiness.context import CheckContext
from apps.readiness.fixes import Fix, FixAction
from apps.readiness.results import AUTOMATIC_WAIT_CODE, CheckName, CheckResult, ReadinessState
from apps.rollbacks.advice import PlanPreview, preview_plan
from apps.rollbacks.planning import needs_target

# A suspended one counts too, because renewing it would not be enough.
GRANTED_STATES = (PreApprovalState.ACTIVE, PreApprovalState.SUSPENDED)


def check_automatic_rollbacks(context: CheckContext) -> Iterator[CheckResult]:
    """Yield a problem for each such rollback. A monitor's forecast does not plan, so it cannot find these."""
    watches = list(
        Watch.objects.filter(environment=context.environment, ended_at=None).select_related("playbook__published")
    )
    statuses = load_statuses(watches)
    for watch in watches:
        revision = watch.playbook.published
        if revision is None or statuses[watch.pk].state not in GRANTED_STATES:
            continue
        plan = _preview(context, revision)
        risks = dict.fromkeys(risk for spec in (plan.steps if plan else ()) for risk in spec.get("risks", ()))
        if other_risks := [risk for risk in risks if risk not in _list_reported_mismatches(context)]:
            headline = f"The automatic rollback “{watch.playbook.name}” would wait for a person to accept a risk."
            fix = Fix(
                "Remove the risk as described, and renew the pre-approval if that suspends it. To keep the risk, "
                "revoke the pre-approval.",
                reverse("detection:automatic_rollbacks", fragment=f"watch-{watch.pk}"),
                FixAction.VIEW_DETAILS,
            )
            message = " ".join([headline, *other_risks])
            yield CheckResult(CheckName.PLAYBOOK, ReadinessState.AT_RISK, message, get_cause(watch), fix)


def get_cause(watch: Watch) -> str:
    return f"{AUTOMATIC_WAIT_CODE}:{watch.pk}"


def _list_reported_mismatches(context: CheckContext) -> set[str]:
    """Return the risks that the playbook check reports whether or not a rollback is automatic."""
    return {risk for spec in (context.plan.steps if context.plan else ()) for risk in spec.get("mismatches", ())}


def _preview(context: CheckContext, revision: Revision) -> PlanPreview | None:
    """Plan the monitor's own playbook, whose steps can have other options than those of the default one."""
    environment = context.environment
    switches_release = needs_target(get_definition(revision), environment)
    target = context.target if switches_release else environment.live
    # The forecast already says that restoring a configuration is never automatic.
    if target is None or (switches_release and target.has_same_release(environment.live)):
        return None
    if revision == context.revision:
        return context.plan
    if context.is_offline or context.needs_download:
        return None
    return preview_plan(context.incident, revision, target, requester=context.requester)
