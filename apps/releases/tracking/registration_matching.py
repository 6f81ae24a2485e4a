"""Finds the stored or listed deployment that a registration describes. The caller holds the environment's lock."""

from __future__ import annotations

from dataclasses import dataclass
from functools import cached_property
from uuid import UUID

from django.db.models import Q, QuerySet
from django.utils import timezone

from apps.core.array_lookups import EqualsAny
from apps.core.compiled_queries import compiled_query
from apps.core.exceptions import ApplicationError
from apps.deployments.models import Deployment, Environment, Pin, list_spellings
from apps.releases.identity import matching
from apps.releases.identity.names import parse_name
from apps.releases.identity.release_identity import ReleaseIdentity
from apps.releases.tracking import registration_rules
from apps.releases.tracking.configuration import compare_deployments, select_current
from apps.releases.tracking.confirmation import confirm_deployments, list_candidates
from apps.releases.tracking.deployment_identity import free_reference_if_gone
from apps.releases.tracking.discovery import get_or_create_listed
from apps.releases.tracking.host import HostReport, get_hosting_connection
from apps.releases.tracking.live_release import get_active_pin
from apps.releases.tracking.registration_rules import Registration

MAX_UNREGISTERED_CANDIDATES = 20


@dataclass
class RegistrationContext:
    """What registrations in a locked environment are compared with. Each part is loaded on first use.

    `references` are those that the registrations name. `report` is the hosting provider's list of deployments.
    """

    environment: Environment
    references: list[str]
    report: HostReport | None = None

    @cached_property
    def has_host(self) -> bool:
        return get_hosting_connection(self.environment) is not None

    @cached_property
    def pin(self) -> Pin | None:
        return get_active_pin(self.environment)

    @cached_property
    def candidates(self) -> list[matching.Candidate]:
        return list_candidates(self.environment, self.report, self.references) if self.has_host else []

    @cached_property
    def unregistered(self) -> list[Deployment]:
        """The latest deployments that only the version endpoint has reported."""
        return self._attach_environment(_fetch_unregistered(self.environment.pk))

    @cached_property
    def _named(self) -> list[Deployment]:
        return self._attach_environment(_fetch_named(self.environment.pk, self.references))

    def list_named(self, reference: str) -> list[Deployment]:
        """Return the deployments with this reference or alias, newest first. It must be in `references`."""
        return [row for row in self._named if reference == row.reference or reference in row.aliases]

    def _attach_environment(self, deployments: list[Deployment]) -> list[Deployment]:
        for deployment in deployments:
            deployment.environment = self.environment
        return deployments


@compiled_query
def _fetch_unregistered(environment_id: UUID) -> QuerySet[Deployment]:
    unregistered = Deployment.objects.filter(environment=environment_id, discovered=True, confirmed=None)
    return unregistered.order_by("-deployed_at")[:MAX_UNREGISTERED_CANDIDATES]


@compiled_query
def _fetch_named(environment_id: UUID, references: list[str]) -> QuerySet[Deployment]:
    is_named = Q(EqualsAny("reference", references)) | Q(aliases__overlap=references)
    return Deployment.objects.filter(is_named, environment=environment_id).order_by("-deployed_at", "-pk")


def sync_with_provider(environment: Environment, registration: Registration, report: HostReport | None) -> None:
    """Bring the stored deployments up to date, before a registration is matched against them."""
    # The provider's report is stale if the live release changed after it was requested.
    is_report_stale = report and environment.live_since and report.requested_at < environment.live_since
    if report and not is_report_stale:
        confirm_deployments(environment, report)
    elif registration.reference:
        free_reference_if_gone(environment, registration.reference)  # a deleted deployment's ID may be reused


def find_registered_deployment(context: RegistrationContext, registration: Registration) -> Deployment | None:
    """Return the deployment that a registration from CI describes, or None if it is new.

    A row is created for a match that exists only in the hosting provider's list.
    """
    environment, report = context.environment, context.report
    identity = registration.identity
    deployed_at = registration.deployed_at
    candidates = context.candidates
    match = matching.match_by_evidence(identity, deployed_at, candidates)  # same provider ID, digest, commit or version
    if match and report and report.live:
        # A pipeline rerun reports the same details as its first run, so prefer the newer deployment that it created.
        live_reference = report.live.moving_to or report.live.reference
        match = matching.match_rebuild(identity, deployed_at, match, candidates, live_reference) or match

    # Without such evidence, try progressively weaker matches.
    if match is None:
        if earlier := _find_earlier_registration(context, identity):
            return earlier
        match = matching.match_by_time(identity, deployed_at, candidates)
    if match is None:
        return _find_seen_at_url(context, registration) or _find_retried_live_deployment(environment, identity)

    if match.deployment:
        return match.deployment
    if match.hosted and report:  # listed by the provider, but not stored yet
        return get_or_create_listed(environment, match.hosted, report)
    return None


def find_served_configuration(
    environment: Environment, match: Deployment, registration: Registration, report: HostReport | None
) -> Deployment | None:
    """Return the deployment that the host serves or is rolling out, if it is `match` with another configuration."""
    is_backdated = timezone.now() - registration.deployed_at > registration_rules.MAX_RETRY_DELAY
    if report is None or report.live is None or is_backdated or not match.configuration:
        return None
    hosted = report.deployments.get(report.live.moving_to or report.live.reference)
    is_named_by_reference = registration.identity.has_own_reference and registration.reference == match.reference
    if hosted is None or is_named_by_reference:
        return None
    served = get_or_create_listed(environment, hosted, report)
    is_reconfigured = compare_deployments(match, served).is_configuration_only
    return served if is_reconfigured and registration_rules.is_same_release(served, registration) else None


def _find_seen_at_url(context: RegistrationContext, registration: Registration) -> Deployment | None:
    """Return the unregistered deployment that the version endpoint reported under another name, such as its commit."""
    identity = registration.identity
    for deployment in context.unregistered:
        name = parse_name(deployment.version)
        is_known_good = deployment.has_passed_verification or deployment.good
        is_certain = (
            identity.has_same_label_or_commit(name)
            or name.has_digest(identity.digest)
            or name.text == identity.reference
        )
        if is_known_good and not is_certain:
            continue
        # Every build of "1.2.0" differs from it only in metadata, and a later one must not inherit its verdict.
        is_recent = abs(registration.deployed_at - deployment.deployed_at) <= matching.MAX_REGISTRATION_GAP
        if identity.matches_name(name) or (is_recent and identity.differs_only_in_metadata(name)):
            return deployment
    return None


def _find_retried_live_deployment(environment: Environment, identity: ReleaseIdentity) -> Deployment | None:
    """Return the live deployment if the new registration is only a CI retry of it, such as of "main"."""
    live = environment.live
    if live is None or live.discovered:  # found by polling, so there is no earlier registration to retry
        return None
    if identity.reference:  # it names a specific deployment at the provider
        return None
    return live if identity.is_repeat_of(ReleaseIdentity.from_deployment(live)) else None


def _find_earlier_registration(context: RegistrationContext, identity: ReleaseIdentity) -> Deployment | None:
    """Return the stored deployment that an earlier registration of the same `identity` created, or None.

    A reference is the provider's ID for a deployment, which is `confirmed` once the provider has listed it.
    Raises ApplicationError if the reference belongs to a confirmed deployment that is already registered.
    """
    if identity.reference:
        matches = context.list_named(identity.reference)
    else:
        deployments = context.environment.deployments.order_by("-deployed_at", "-pk")
        matches = list(deployments.filter(version__in=list_spellings(identity.version)).exclude(confirmed=True))
    unconfirmed = [row for row in matches if not row.confirmed]
    repeats = [row for row in unconfirmed if identity.is_repeat_of(ReleaseIdentity.from_deployment(row))]
    if repeats:
        return select_current(repeats)

    reference_owner = next((deployment for deployment in matches if deployment.reference == identity.reference), None)
    if reference_owner is None:
        return None
    if not context.has_host:  # there is no provider to consult, so trust the reference
        return reference_owner
    return _reuse_reference_owner(context.environment, reference_owner, identity, context.report)


def _reuse_reference_owner(
    environment: Environment, owner: Deployment, identity: ReleaseIdentity, report: HostReport | None
) -> Deployment | None:
    """Return `owner`, the stored deployment with the same provider ID, or None if the ID alone is not enough to match.

    Raises ApplicationError if the hosting provider lists that deployment and it is already registered.
    """
    if not identity.has_own_reference:  # it is only a copy of the version or commit, which are not unique
        return None
    is_registered = not owner.discovered  # a discovered deployment is known only from polling
    if owner.confirmed and is_registered:
        raise build_duplicate_error(environment, identity.reference)
    # If the provider has supplied any data, the caller matches on that instead.
    lacks_provider_evidence = owner.confirmed is None and report is None
    return owner if lacks_provider_evidence else None


def build_duplicate_error(environment: Environment, reference: str) -> ApplicationError:
    return ApplicationError(
        f"Deployment {reference} is already registered in {environment}. Nothing was changed.", code="already_there"
    )
