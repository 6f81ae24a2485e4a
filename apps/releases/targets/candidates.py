"""Rollback targets: lists an environment's candidates, with what is known for and against each."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import dataclass, replace
from datetime import datetime, timedelta
from typing import NamedTuple
from uuid import UUID

from django.db.models import Q, QuerySet
from django.utils import timezone
from django.utils.text import capfirst

from apps.accounts.permissions import Visibility
from apps.deployments.models import Deployment, Environment, ImageReport, ImageState
from apps.incidents.causes import START_TIME_TOLERANCE, suspected_rollout
from apps.releases import verdicts
from apps.releases.targets.availability import (
    IS_UNAVAILABLE,
    Availability,
    apply_image_report,
    get_stored_availability,
)
from apps.releases.targets.eligibility import (
    VERDICT_STATUSES,
    Eligibility,
    TargetStatus,
    annotate_eligibility,
    filter_default_targets,
    get_eligibility,
)
from apps.releases.targets.fitness import KNOWN_GOOD_TEST, FitnessContext, FitnessResult, run_fitness_tests
from apps.releases.targets.history import annotate_history
from apps.releases.targets.staleness import annotate_releases_behind, describe_staleness
from apps.releases.tracking.host import HostReport, fetch_host_report, is_unfit
from apps.releases.verdicts import Verdict
from rollback_portal.sdk.capabilities.hosting import HostedDeployment
from rollback_portal.sdk.outcomes import sanitise_text

NEWEST_FIRST = ("-deployed_at", "-pk")
MAX_RECENT_TARGETS = 20
MIN_ELIGIBLE_TARGETS = 2  # the default and an alternative
MAX_ELIGIBLE_TARGETS = 5  # from beyond the recent ones


@dataclass(frozen=True)
class Target:
    """A candidate rollback target: its four fitness tests, its age, and whether the host can still serve it."""

    deployment: Deployment
    eligibility: Eligibility
    tests: tuple[FitnessResult, ...]
    age: timedelta
    is_live: bool
    availability: Availability
    page: str = ""  # URL of its page at the provider
    is_stuck: bool = False
    undoes_rollout: bool = False  # it still serves, and a rollback to it undoes a stuck upgrade
    verdict: Verdict | None = None  # why its release must not be used
    is_configuration_only: bool = False  # it runs the same code as the release that it would replace
    restores_configuration: bool = False  # that release only changed the configuration, and this undoes the change
    is_newer: bool = False  # deployed after the live release
    may_have_served: bool = False  # the host lists it, and it may have served healthily before the live release

    @property
    def usable(self) -> bool | None:
        """Whether it can be served again, or None if that is unknown."""
        return self.availability.usable

    @property
    def usable_reason(self) -> str:
        return self.availability.reason

    @property
    def checked_at(self) -> datetime | None:
        return self.availability.checked_at

    @property
    def is_eligible(self) -> bool:
        """Whether it can be the default target."""
        return self.is_eligible_if_available and self.usable is not False

    @property
    def is_eligible_if_available(self) -> bool:
        """Whether this could be the default rollback target, provided that the host can still serve it."""
        return self.eligibility.is_eligible and self._is_suitable

    @property
    def is_fallback(self) -> bool:
        """Whether a form may preselect it, with its label, if no release is eligible."""
        return self.may_have_served and self.lacks_only_evidence

    @property
    def lacks_only_evidence(self) -> bool:
        """Whether nothing is known against it, and marking it as known good would make it eligible."""
        return self.eligibility.status == TargetStatus.NO_EVIDENCE and self.usable is not False and self._is_suitable

    @property
    def may_be_alternative(self) -> bool:
        """Whether it may be offered in place of a default that does not fit the database.

        An inconclusive verification does not rule it out, but whoever offers it must say so.
        """
        if self.eligibility.status not in (TargetStatus.NO_EVIDENCE, TargetStatus.POSSIBLY_FAULTY):
            return self.is_eligible
        # Without a hosting provider, nothing confirms a deployment, so it is enough that it was live.
        has_served = self.may_have_served or (self.deployment.confirmed is None and bool(self.deployment.served_at))
        has_failed_test = any(test.result is False for test in self.tests if test.name != KNOWN_GOOD_TEST)
        return has_served and self.usable is not False and self._restores_earlier_state and not has_failed_test

    @property
    def _is_suitable(self) -> bool:
        """Whether rolling back to it would restore earlier code, and it fails none of the tests for a target."""
        has_failed_test = any(test.result is False for test in self.tests)  # None means unknown
        return self._restores_earlier_state and not has_failed_test

    @property
    def _restores_earlier_state(self) -> bool:
        if self.is_stuck or self.is_newer:  # its own rollout is stuck, or it is newer than the live release
            return False
        # Rolling back to the code that is already live helps only if that cancels another release's stuck rollout.
        runs_live_code = self.is_live or (self.is_configuration_only and not self.restores_configuration)
        return self.undoes_rollout or not runs_live_code

    @property
    def known_good(self) -> bool:
        """Whether it is eligible, and verified or marked as good."""
        return self.is_eligible and self.eligibility.is_known_good

    @property
    def staleness(self) -> str:
        """A warning if it is weeks or many releases old, or ""."""
        return "" if self.is_live else describe_staleness(self.deployment)

    @property
    def label(self) -> str:
        """Its text in a select: the version, and its status or the reason why it is unsuitable."""
        is_suitable = self.is_eligible or self.is_fallback
        status = self.eligibility.label if is_suitable else self.rejection_reason.rstrip(".")
        scope = " (configuration only)" if self.is_configuration_only else ""
        note = f", after a {self.deployment.configuration_note}" if self.deployment.is_configuration_change else ""
        return f"{self.deployment.version}{scope}: {status}{note}"

    @property
    def rejection_reason(self) -> str:
        """The first reason why this deployment cannot be the default rollback target, or ""."""
        if self.is_stuck:
            return "Rollout is stuck."
        # Rolling back to the live release makes sense only to cancel a newer release's stuck rollout.
        if self.is_live and not self.undoes_rollout:
            return "Currently live."
        if self.usable is False:
            return self.usable_reason
        for test in self.tests:
            if test.result is False:
                return test.reason
        if self.is_eligible:
            return ""
        if self.is_configuration_only and not self.restores_configuration:
            return "Same code as the current release."
        if self.is_newer:
            return "Newer than the live release."
        return self.eligibility.reason

    @property
    def verdict_text(self) -> str:
        """The verdict as a sentence, or ""."""
        return f"{capfirst(self.verdict.describe(self.deployment.environment_id))}." if self.verdict else ""

    @property
    def state(self) -> str:
        """The state of its availability indicator."""
        return self.availability.state

    @property
    def needs_reason(self) -> bool:
        """Whether a proposal that selects it must give a reason."""
        return bool(self.verdict) or self.availability.is_image_missing

    def after_next_release(self) -> Target:
        """Return it as it would look once a new release has replaced the live one."""
        if not self.is_live:
            return self
        availability, image_report = self.availability, self.deployment.image_report
        if image_report and image_report.state == ImageState.MISSING_BUT_RUNNING:
            availability = replace(availability, usable=False)  # its image is gone, so it cannot be started again
        return replace(self, is_live=False, is_configuration_only=False, availability=availability)


class HostAvailability(NamedTuple):
    """Whether the hosting provider can still serve a deployment. `usable` is None if that is unknown."""

    usable: bool | None
    reason: str


def list_targets(
    environment: Environment,
    before: datetime | None = None,
    *,
    fixes_since: datetime | None = None,
    query_host: bool = True,
    visibility: Visibility | None = None,
    allow_unverified: bool = True,
) -> list[Target]:
    """Return the recent deployments as possible rollback targets, latest first. Add older ones if too few qualify.

    - `before`: when the issue began.
    - `fixes_since`: a later deployment that passed verification qualifies, although it follows the issue.
    - `query_host`: ask the hosting provider what it can serve (2.5 s timeout, cached for 5 s), not only stored results.
    - `visibility`: the environments that may be named when explaining why a release is ruled out.
    - `allow_unverified`: deployments that are not known to be good also qualify.
    """
    host_report = fetch_host_report(environment) if query_host else None
    visibility = visibility or Visibility(environments=frozenset({environment.pk}))
    recent = environment.deployments.order_by(*NEWEST_FIRST)[:MAX_RECENT_TARGETS]
    targets = load_targets([environment], recent, visibility, before, host_report, fixes_since)
    if (older := _select_older(environment, targets, before, allow_unverified=allow_unverified)) is not None:
        targets += load_targets([environment], older, visibility, before, host_report, fixes_since)
    return targets


def group_targets(environments: Sequence[Environment], visibility: Visibility) -> dict[UUID, list[Target]]:
    """Like `list_targets` with `query_host=False`, by environment ID. Only older deployments add queries."""
    recent_ids = [row.deployments.order_by(*NEWEST_FIRST).values("pk")[:MAX_RECENT_TARGETS] for row in environments]
    recent = Deployment.objects.filter(pk__in=Deployment.objects.none().values("pk").union(*recent_ids, all=True))
    loaded = load_targets(environments, recent.order_by(*NEWEST_FIRST), visibility)
    targets = {}
    for environment in environments:
        targets[environment.pk] = [row for row in loaded if row.deployment.environment_id == environment.pk]
        if (older := _select_older(environment, targets[environment.pk], None, allow_unverified=True)) is not None:
            targets[environment.pk] += load_targets([environment], older, visibility)
    return targets


def _select_older(
    environment: Environment, targets: Sequence[Target], before: datetime | None, *, allow_unverified: bool
) -> QuerySet[Deployment] | None:
    """Select a few older eligible deployments and the live one, unless enough of the recent `targets` qualify."""
    eligible_count = sum(target.is_eligible if allow_unverified else target.known_good for target in targets)
    if len(targets) < MAX_RECENT_TARGETS or eligible_count >= MIN_ELIGIBLE_TARGETS:
        return None
    older = environment.deployments.order_by(*NEWEST_FIRST).exclude(pk__in=[row.deployment.pk for row in targets])
    before_issue = older.filter(deployed_at__lt=before) if before else older
    older_eligible = filter_default_targets(before_issue.exclude(IS_UNAVAILABLE), allow_unverified=allow_unverified)
    older_eligible_ids = older_eligible.values("pk")[:MAX_ELIGIBLE_TARGETS]
    return older.filter(Q(pk__in=older_eligible_ids) | Q(pk=environment.live_id))


def load_targets(
    environments: Sequence[Environment],
    selection: QuerySet[Deployment],
    visibility: Visibility,
    issue_started_at: datetime | None = None,
    host_report: HostReport | None = None,
    fixes_since: datetime | None = None,
) -> list[Target]:
    """Assess each selected deployment as a rollback target in its environment, which is one of `environments`."""
    deployments = list(annotate_history(annotate_releases_behind(annotate_eligibility(selection))))
    # Load where each release was rolled back or marked bad (its verdict), hiding environments outside `visibility`.
    ruled_out = [row for row in deployments if get_eligibility(row).status in VERDICT_STATUSES]
    full_verdicts = verdicts.get_deployment_verdicts(ruled_out)
    visible_verdicts = {pk: verdict.redact(visibility) for pk, verdict in full_verdicts.items()}
    environments_by_id = {row.pk: row for row in environments}
    deployments_by_id: dict[UUID | None, Deployment] = {row.pk: row for row in deployments}

    targets = []
    for deployment in deployments:
        environment = deployment.environment = environments_by_id[deployment.environment_id]
        live = deployments_by_id.get(environment.live_id) or environment.live  # saves a query
        verdict = visible_verdicts.get(deployment.pk)
        context = FitnessContext(get_eligibility(deployment), issue_started_at, host_report, verdict, fixes_since)
        targets.append(_build_target(deployment, environment, live, context))
    return targets


def select_default_target(targets: Iterable[Target]) -> Target | None:
    """Return the default target among the result of `list_targets`, or None.

    One whose image was last seen missing comes last, also when that result is too old to make it unavailable.
    """
    eligible = [target for target in targets if target.is_eligible]
    return min(eligible, key=lambda target: target.deployment.had_missing_image, default=None)


def select_proposal_target(targets: Sequence[Target]) -> Target | None:
    """Return the default target or, without one, the latest fallback. The caller must show its status."""
    return select_default_target(targets) or next((target for target in targets if target.is_fallback), None)


def _select_most_likely(targets: Iterable[Target]) -> Target | None:
    """Return the target that a user would most likely expect, to explain why it cannot be used."""
    not_running = [target for target in targets if not (target.is_live or target.is_stuck)]
    # Ignore releases newer than the live one, unless there is a verdict (rolled back or marked bad) to report.
    relevant = [target for target in not_running if target.verdict or not target.is_newer]
    if default := select_default_target(relevant):
        return default
    # Otherwise take the latest, which comes first, preferring one whose health is known.
    with_evidence = [target for target in relevant if target.eligibility.status != TargetStatus.NO_EVIDENCE]
    if with_evidence:
        return with_evidence[0]
    return relevant[0] if relevant else None


def explain_no_target(targets: Iterable[Target]) -> str:
    """Return a message that no target is known good, with the reason why the most likely one is not."""
    target = _select_most_likely(targets)
    if target is None:
        return "No earlier known good deployment found."
    version = target.deployment.version
    if target.is_eligible:  # an eligible target is passed over only if the caller requires a verified one
        detail = f"{version} is unverified, so automatic rollbacks do not use it."
    elif target.verdict:  # its release was rolled back or marked bad
        detail = describe_verdict(target.deployment, target.verdict)
    elif target.is_configuration_only and not target.restores_configuration:
        detail = f"The other deployment of {version} has the same code, so it changes only the configuration."
    else:
        detail = f"{version}: {target.rejection_reason}"
    return f"No earlier known good deployment found. {detail}"


def describe_verdict(deployment: Deployment, verdict: Verdict) -> str:
    """Return a sentence that names the rollback or the mark, and its environment if that is another one."""
    return f"{deployment.version} was {verdict.describe(deployment.environment_id)}."


def check_availability(deployment: Deployment, host_report: HostReport | None) -> HostAvailability:
    """Return whether the hosting provider can still serve the deployment (None if unknown), and why.

    Its images are not considered; see `availability.apply_image_report`.
    """
    if host_report is None:
        return HostAvailability(None, "No hosting connection can check availability.")
    if host_report.problem:
        return HostAvailability(None, host_report.problem)
    hosted = host_report.find(deployment)
    if hosted:
        expiry_note = f" (expires {hosted.expires_at:%-d %b %Y})" if hosted.expires_at else ""
        if hosted.ready:
            return HostAvailability(True, f"Available on {host_report.host}{expiry_note}.")
        reason = sanitise_text(hosted.unavailable_reason)
        return HostAvailability(False, reason or f"{host_report.host} reports that this deployment is not ready.")
    # The provider's list may be truncated, so absence proves something only if the list reaches back far enough.
    if host_report.is_complete_since(deployment.deployed_at):
        return HostAvailability(False, f"{host_report.host} no longer lists this deployment as ready.")
    return HostAvailability(None, f"Older than the deployments listed by {host_report.host}.")


def _get_availability(deployment: Deployment, host_report: HostReport | None) -> Availability:
    """Return whether the hosting provider can still serve the deployment, and its container images still exist.

    Without a successful `host_report` from the provider, return the stored result of the last check.
    """
    if host_report is None or host_report.problem:
        return get_stored_availability(deployment)
    usable, reason = check_availability(deployment, host_report)
    if usable is None and deployment.usable is False:  # an inconclusive report does not erase an earlier finding
        return get_stored_availability(deployment)
    image_report = deployment.image_report
    hosted = host_report.find(deployment)
    if image_report is None and hosted and hosted.images:
        # The deployment has images, but they have not been looked up in their registries yet.
        image_report = ImageReport(ImageState.PENDING)
    return apply_image_report(Availability(usable, reason, host_report.fetched_at), image_report)


def _build_target(
    deployment: Deployment, environment: Environment, live: Deployment | None, context: FitnessContext
) -> Target:
    """Assess one deployment as a rollback target, relative to the live one and to any stuck rollout."""
    issue_started_at = context.before
    hosted = context.host.find(deployment) if context.host else None  # its entry in the hosting provider's list
    is_live = deployment.pk == environment.live_id
    return Target(
        deployment=deployment,
        eligibility=context.eligibility,
        tests=run_fitness_tests(deployment, context),
        age=timezone.now() - deployment.deployed_at,
        is_live=is_live,
        availability=_get_availability(deployment, context.host),
        page=hosted.page if hosted else "",
        is_stuck=deployment == environment.stuck_release,
        # While a newer release is stuck rolling out, a rollback to the live one cancels that rollout.
        undoes_rollout=is_live and suspected_rollout(environment, issue_started_at) is not None,
        verdict=context.verdict,
        # It has the code of the release that it would replace: the live one, or a newer one whose rollout is stuck.
        is_configuration_only=deployment.has_same_release(live)
        or deployment.has_same_release(environment.stuck_upgrade),
        restores_configuration=live is not None and _restores_configuration(deployment, live, issue_started_at),
        is_newer=live is not None and deployment.deployed_at > live.deployed_at,
        may_have_served=_may_have_served(deployment, environment, hosted),
    )


def _restores_configuration(deployment: Deployment, live: Deployment, issue_started_at: datetime | None) -> bool:
    """Return True if `live` changed the configuration of the deployment's build, and may have caused the issue."""
    if not live.is_configuration_change or not deployment.has_same_release(live):
        return False
    is_attempted_fix = issue_started_at is not None and live.deployed_at > issue_started_at + START_TIME_TOLERANCE
    return not is_attempted_fix and (not live.configuration or live.configuration != deployment.configuration)


def _may_have_served(deployment: Deployment, environment: Environment, hosted: HostedDeployment | None) -> bool:
    """Return True if the deployment may once have served healthily, as far as the hosting provider knows.

    `hosted` is its entry in the provider's current list. Without one, the result of the last poll is used.
    """
    if environment.live_id is None:  # the live release is unknown, so any deployment could be the bad one
        return False
    if not deployment.confirmed:  # the provider has never listed it
        return False
    if hosted:
        return not is_unfit(hosted)  # unfit: it never served, or was never healthy
    return deployment.reference not in environment.host_state.unfit_references
