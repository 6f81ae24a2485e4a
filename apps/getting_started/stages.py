"""An organisation's onboarding progress towards its first possible rollback. Derived from data; nothing is stored."""

from __future__ import annotations

from dataclasses import dataclass
from functools import cached_property
from itertools import chain
from typing import NamedTuple
from uuid import UUID

from django.db.models import BooleanField, Case, Exists, F, OuterRef, Q, QuerySet, When
from django.urls import reverse

from apps.accounts.models import Membership, Organisation, Person
from apps.accounts.permission_codes import ADMINISTER
from apps.accounts.permissions import may
from apps.approvals.break_glass.settings import is_rule_chosen
from apps.approvals.rules import get_approvers, get_participants, list_approver_roles
from apps.core.database_functions import database_function
from apps.deployments.models import Deployment, Environment, EnvironmentConnection, non_production_filter
from apps.people.users import unconfirmed_link_filter
from apps.playbooks.definition import only_starts_service
from apps.playbooks.library import PublishedPlaybook, get_available, list_applicable
from apps.releases.targets import MAY_BE_KNOWN_GOOD, Target, filter_default_targets
from apps.rollbacks.planning import choose_target

MAX_LISTED_ENVIRONMENTS = 10  # large organisations have hundreds, listed on a separate page
ACTIONABLE_LEVELS = ("error", "warning")  # levels of connection findings that need attention


class RollbackCandidate(NamedTuple):
    environment: Environment
    playbook: PublishedPlaybook


class OnboardingProgress:
    """The onboarding checklist for a person: visible production, a rollback target, an approver and a playbook.

    Each property is computed once. With `query_host`, the hosting provider is asked about a fallback target.
    """

    def __init__(self, person: Person, *, query_host: bool = False) -> None:
        self._query_host = query_host
        self._person = person
        self._organisation_id = person.organisation_id

    @cached_property
    def hosted_environments(self) -> QuerySet[Environment]:
        """All visible production environments with a hosting connection, ordered by service."""
        environments = (
            Environment.objects.visible_to(self._person)
            .active()
            .exclude(non_production_filter())
            .filter(connections__role="hosting")
        )
        return environments.order_by("service__name", "name", "pk")

    @cached_property
    def listed_environments(self) -> list[Environment]:
        """The first few hosted environments, starting with those whose hosting connection has errors or warnings."""
        has_findings = Q()
        for level in ACTIONABLE_LEVELS:
            has_findings |= Q(connection__findings__contains=[{"level": level}])
        faulty_hosts = EnvironmentConnection.objects.filter(has_findings, environment=OuterRef("pk"), role="hosting")
        default_ordering = self.hosted_environments.query.order_by
        problems_first = self.hosted_environments.order_by(Exists(faulty_hosts).desc(), *default_ordering)
        return list(problems_first.prefetch_related("service", "live")[:MAX_LISTED_ENVIRONMENTS])

    @property
    def has_target(self) -> bool:
        """True if a user's proposal would find a rollback target."""
        return self.has_eligible_target or self.fallback_target is not None

    @cached_property
    def fallback_target(self) -> Target | None:
        """The unverified release that a proposal would preselect, or None if some rollback target is known to work.

        Only the first environment with a deployment older than its live one is checked.
        """
        if self.has_eligible_target:
            return None
        earlier_deployments = Deployment.objects.filter(
            environment=OuterRef("pk"), deployed_at__lt=OuterRef("live__deployed_at")
        )
        environment = self.hosted_environments.filter(Exists(earlier_deployments)).first()
        if environment is None:
            return None
        return choose_target(environment, query_host=self._query_host).target

    @cached_property
    def has_eligible_target(self) -> bool:
        """True if any hosted environment has a rollback target with evidence that it works."""
        return filter_default_targets(Deployment.objects.filter(environment__in=self.hosted_environments)).exists()

    @cached_property
    def has_rolled_back(self) -> bool:
        """True if a release was rolled back in any hosted environment."""
        return Deployment.objects.filter(environment__in=self.hosted_environments).exclude(rolled_back_by="").exists()

    @cached_property
    def approvers(self) -> list[Person]:
        """The people who can approve."""
        return list(get_approvers(self._organisation_id))

    @cached_property
    def unconfirmed_ids(self) -> set[UUID]:
        """The IDs of the people who do not yet count as separate from the user who copied their invite link."""
        people = Person.objects.filter(unconfirmed_link_filter(), organisation_id=self._organisation_id, active=True)
        return set(people.values_list("pk", flat=True))

    @cached_property
    def invited_approvers(self) -> list[Person]:
        """The people who will be able to approve once they accept their invitation."""
        invitees = Person.objects.filter(organisation_id=self._organisation_id, membership=Membership.INVITED)
        approver_roles = list_approver_roles(self._organisation_id)
        return list(invitees.filter(roles__slug__in=approver_roles).distinct().order_by("name"))

    @cached_property
    def has_emergency_rule(self) -> bool:
        """True if the organisation has answered who can roll back in an emergency, either way."""
        return is_rule_chosen(self._person.organisation)

    @cached_property
    def has_approver(self) -> bool:
        """True if one person's rollback can be approved by another, or needs no approval."""
        return _has_approver(self._organisation_id)

    @cached_property
    def has_playbook(self) -> bool:
        """True if a published playbook applies to a hosted environment."""
        return self.first_with_playbook is not None

    @cached_property
    def first_with_playbook(self) -> RollbackCandidate | None:
        """The first hosted environment with an applicable published playbook, and that playbook."""
        # Each slice is a lazy query. The first environment usually matches, so the others are rarely loaded.
        candidates = chain(self.hosted_environments[:1], self.hosted_environments[1:])
        for environment in candidates:
            playbooks = [row for row in list_applicable(environment) if not only_starts_service(row.definition)]
            if playbooks:
                return RollbackCandidate(environment, playbooks[0])
        return None

    @cached_property
    def stage(self) -> str:
        """The next stage: production, releases, people, playbook or ready.

        "ready" means that a rollback can be requested. The page then shows readiness, which says if it would work.
        """
        if not self.listed_environments:
            return "production"
        if not self.has_target:
            return "releases"
        return self.stage_after_releases

    @property
    def stage_after_releases(self) -> str:
        """The next stage if a missing rollback target is ignored: people, playbook or ready."""
        if not self.has_approver:
            return "people"
        return "ready" if self.has_playbook else "playbook"


NEXT_TARGET_TEXT = "The live release becomes one after the next deployment, if it stays healthy."
STAGE_MESSAGES = {
    "production": ("No production environment is connected.", "Connect hosting provider"),
    "releases": ("No earlier release is available as a rollback target yet.", "Review releases"),
    "people": ("No one is available to approve a rollback.", "Set up approvals"),
    "playbook": ("No published playbook applies to production.", "Review setup"),
}


@dataclass(frozen=True)
class SetupHint:
    """What prevents any rollback, and where the viewer can fix it."""

    problem: str
    text: str
    url: str = ""
    action_label: str = ""


def get_setup_hint(person: Person) -> SetupHint | None:
    """Return a hint about the next setup stage, or None if setup is complete. Administrators also get a link."""
    if _looks_ready(person.organisation_id):  # a one-query shortcut for the full check below
        return None
    progress = OnboardingProgress(person)
    stage = progress.stage
    if stage == "releases" and progress.has_rolled_back:  # no longer a setup problem; readiness reports it
        stage = progress.stage_after_releases
    if stage == "ready":
        return None
    problem, action_label = STAGE_MESSAGES[stage]
    if stage == "people" and progress.invited_approvers:
        problem = f"No one can approve a rollback until {progress.invited_approvers[0].name} accepts the invitation."
    resolves_itself = stage == "releases"  # the next deployment leaves an earlier release to roll back to
    text = NEXT_TARGET_TEXT if resolves_itself else "Rollbacks are unavailable until this is resolved."
    if may(person, ADMINISTER):
        return SetupHint(problem, text, reverse("getting_started:start"), action_label)
    if not resolves_itself:
        text += " Contact an administrator."
    return SetupHint(problem, text)


@database_function(Organisation, BooleanField())
def _approvable_condition() -> Q:
    """Match organisations that have a second person to approve a rollback, or a rule that lets one person act alone."""
    organisation_id = OuterRef("pk")
    # Count people, not accounts: an unverified account made from a copied invite link may belong to whoever copied it.
    account_owner = Case(When(unconfirmed_link_filter(), then=F("invite_link_copied_by")), default=F("pk"))
    proposers_and_approvers = get_participants(organisation_id).values(owner=account_owner).distinct()
    has_second_person = Exists(proposers_and_approvers[1:2])
    needs_no_approval = Q(break_glass_allowed=True)
    has_independent_approver = Q(Exists(get_approvers(organisation_id)) & has_second_person)
    return needs_no_approval | has_independent_approver


@database_function(Organisation, BooleanField())
def _prerequisites_condition() -> Q:
    """Match organisations that have a hosted production environment, a release to roll back to and a playbook.

    To keep the query cheap, the three need not belong to the same service.
    """
    organisation_id = OuterRef("pk")
    environments = Environment.objects.active().filter(organisation_id=organisation_id, connections__role="hosting")
    production = environments.exclude(non_production_filter())
    good_deployments = Deployment.objects.filter(MAY_BE_KNOWN_GOOD, organisation_id=organisation_id, rolled_back_by="")
    targets = good_deployments.exclude(environment__live=F("pk"))  # never rolled back, and not live now
    playbooks = get_available(organisation_id)
    return Q(Exists(production) & Exists(targets) & Exists(playbooks))


def _has_approver(organisation_id: UUID) -> bool:
    return Organisation.objects.filter(_approvable_condition(), pk=organisation_id).exists()


def _looks_ready(organisation_id: UUID) -> bool:
    """Return True if the cheap readiness condition holds. One query."""
    return Organisation.objects.filter(_prerequisites_condition(), _approvable_condition(), pk=organisation_id).exists()
