"""Marks a deployment as known good or known bad, which clears or creates a verdict on its release."""

from __future__ import annotations

from django.db import transaction
from django.db.models import Q
from django.utils import timezone

from apps.accounts.models import Person
from apps.core.exceptions import ALLOWED, PermissionResult, deny
from apps.core.parsing.text import clean_text
from apps.deployments import events, permissions
from apps.deployments.models import Deployment, Release
from apps.deployments.services import lock_environment
from apps.health.assets import accept_broken_assets
from apps.health.learned_pages import accept_failing_pages
from apps.releases.tracking.conditions import record_live_release
from apps.releases.tracking.fix_blocks import end_blocks_of_release
from apps.releases.verdicts import Verdict, clear_verdicts, list_release_verdicts
from apps.timeline.audit_log import DetailValue, record_event
from apps.timeline.event_kinds import ReasonDetails
from apps.timeline.models import Event


@transaction.atomic
def mark_good(deployment: Deployment, *, by: Person, reason: str) -> Deployment:
    """Mark a deployment as a valid rollback target, and clear its verdicts (marks of rolled back or known bad).

    Other images built from the same commit keep their own verdicts.
    Raises InvalidInputError, or ForbiddenError unless `by` may clear every verdict.
    """
    permissions.may_register(by, deployment).raise_if_denied()
    reason = clean_text(reason, "reason", limit=500)
    # Verification locks the live period and the deployment in the other order.
    environment = lock_environment(deployment.environment)
    deployment = _lock_with_release(deployment)
    verdicts = [
        verdict for verdict in list_release_verdicts(deployment) if verdict.applies_to(deployment.environment_id)
    ]
    for verdict in verdicts:
        _may_clear(by, deployment, verdict).raise_if_denied()

    clear_verdicts(deployment, verdicts)
    accept_broken_assets(deployment)
    accept_failing_pages(deployment)
    deployment.good = True
    deployment.rolled_back_by = ""
    deployment.save(update_fields=["good", "rolled_back_by"])
    details = _get_names(deployment)
    if verdicts:
        details["cleared_in"] = sorted({verdict.environment.name for verdict in verdicts})
    record_event(events.MARKED_GOOD, deployment, details, by=by, reason=reason)
    end_blocks_of_release(environment, deployment, by=by)
    record_live_release(environment, timezone.now())
    return deployment


@transaction.atomic
def mark_unfit(deployment: Deployment, *, by: Person, reason: str) -> Deployment:
    """Mark a deployment, and with it its release, as known bad. Raises ForbiddenError or InvalidInputError."""
    permissions.may_register(by, deployment).raise_if_denied()
    reason = clean_text(reason, "reason", limit=500)
    deployment = _lock_with_release(deployment)
    deployment.good = False
    deployment.save(update_fields=["good"])
    record_event(events.MARKED_UNFIT, deployment, _get_names(deployment), by=by, reason=reason)
    return deployment


def get_known_bad_reason(deployment: Deployment) -> str:
    """Return the latest reason given for marking the deployment as known bad, or "" if it was registered as such."""
    marks = Event.objects.filter(
        organisation_id=deployment.organisation_id,
        kind=events.MARKED_UNFIT.name,
        subject_kind="deployment",
        subject_id__in=[str(pk) for pk in (deployment.pk, *deployment.merged_ids)],
    )
    latest = marks.order_by("-seq").first()
    if latest is None:
        return ""
    reason = ReasonDetails.parse(latest.details).reason
    return " ".join(reason.split())


def _may_clear(person: Person, deployment: Deployment, verdict: Verdict) -> PermissionResult:
    """Check whether the person may clear a verdict (rolled back or known bad) by marking this deployment as good."""
    verdict_in_production = verdict.environment.is_production
    deployment_in_production = deployment.environment.is_production
    if deployment_in_production and not verdict_in_production:
        return ALLOWED  # production overrules other environments, but never the reverse
    is_both_or_neither_production = deployment_in_production == verdict_in_production
    if is_both_or_neither_production and permissions.may_register(person, verdict.environment):
        return ALLOWED
    redacted_verdict = verdict.redact(permissions.get_release_visibility(person))
    return deny(
        f"{deployment.version} was {redacted_verdict.describe()}. Nothing "
        "was changed. Someone who may register deployments there must mark it as known good in that environment."
    )


def _lock_with_release(deployment: Deployment) -> Deployment:
    """Lock this deployment and all others that share its release or its commit, and return it reloaded."""
    own_release = Release.objects.filter(deployments=deployment)
    commit = own_release.exclude(commit="").values("commit")
    same_commit_releases = Release.objects.filter(service=deployment.service_id, commit__in=commit)
    related = Deployment.objects.filter(
        Q(pk=deployment.pk) | Q(release__in=own_release) | Q(release__in=same_commit_releases)
    )
    list(related.select_for_update(no_key=True).order_by("pk").values_list("pk"))  # evaluated to take the locks
    return Deployment.objects.select_related("service", "environment").get(pk=deployment.pk)


def _get_names(deployment: Deployment) -> dict[str, DetailValue]:
    return {"version": deployment.version, "service": deployment.service.name}
