"""Searchable pickers for services, environments and releases. Recently used entries are offered first."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any
from uuid import UUID

from django.db.models import Case, F, Max, Q, QuerySet, Value, When
from django.utils import timezone

from apps.accounts.models import Person
from apps.accounts.permission_codes import FREEZE, SEE
from apps.accounts.permissions import filter_by_visibility, get_visibility, may_in_any_scope
from apps.core.pickers.normalisation import normalise_name, sanitise_input
from apps.core.pickers.picker import MAX_SUGGESTIONS, Choice, CompositePicker, QuerySetPicker
from apps.deployments.models import Deployment, Environment, Service, list_spellings, strip_v_prefix
from apps.deployments.permissions import get_release_visibility, may_freeze, may_freeze_somewhere, may_see_releases
from apps.web.pickers import picker_factory

PRODUCTION_FIRST = Case(When(kind="production", then=Value(0)), default=Value(1))


class ArchivablePicker(QuerySetPicker):
    """Offers active rows only. An archived row still resolves by value, so that saved filters and rules keep it."""

    def __init__(self, rows: QuerySet[Any]) -> None:
        super().__init__(rows.filter(archived_at=None))
        self.all_rows = rows

    def get_text(self, row: Any) -> str:
        """Return the row's name, marked if it is archived."""
        return f"{row} (archived)" if row.archived_at else str(row)

    def get_resolvable_rows(self) -> QuerySet[Any]:
        return self.all_rows


class EnvironmentPicker(ArchivablePicker):
    """Environments sorted by service, production first."""

    noun = "environment"
    name_fields = (("service__name", "name"), ("service__slug", "name"))

    def order_by_likelihood(self) -> QuerySet[Environment]:
        latest_release_first = F("live__deployed_at").desc(nulls_last=True)
        return self.rows.order_by(PRODUCTION_FIRST, latest_release_first, "service__name", "name")

    def find_by_name(self, query: str) -> list[Choice]:
        """Match current names, or else former slugs and names. At most two queries."""
        if choices := super().find_by_name(query):
            return choices
        renamed = self.rows.exclude(former_names=[], service__former_slugs=[])
        return self._load_choices(row for row in renamed if normalise_name(query) in _list_full_names(row))


def _list_full_names(environment: Environment) -> set[str]:
    service_names = {environment.service.name, *environment.service.known_slugs}
    return {normalise_name(f"{service} {name}") for service in service_names for name in environment.known_names}


class ServicePicker(ArchivablePicker):
    """Services sorted by name."""

    noun = "service"
    value_field = "slug"
    value_lookup = "or_former"
    name_fields: Sequence[Sequence[Any]] = (("name",), ("slug",))

    def order_by_likelihood(self) -> QuerySet[Service]:
        annotated = self.rows.alias(released=Max("environments__live__deployed_at"))
        return annotated.order_by(F("released").desc(nulls_last=True), "name")


class ServiceScopePicker(ServicePicker):
    """Services as scopes that include all their environments."""

    value_field = "pk"
    value_lookup = "exact"
    name_fields = (("name",), ("slug",), ("name", Value("(all environments)")))

    def get_text(self, row: Service) -> str:
        """Return a label that distinguishes the whole service from one of its environments."""
        return f"{super().get_text(row)} (all environments)"


class ReleasePicker(QuerySetPicker):
    """An environment's deployments, newest first. Versions match with or without a leading “v”."""

    noun = "release"

    def search(self, query: str) -> list[Choice]:
        """Return the deployments whose version, commit, author, summary or reference matches every term. One query."""
        matches = self.rows
        for term in sanitise_input(query).split():
            version = strip_v_prefix(term)
            text_match = Q(author__icontains=term) | Q(summary__icontains=term) | Q(reference__iexact=term)
            matches = matches.filter(Q(version__icontains=version) | Q(commit__istartswith=term) | text_match)
        return self._load_choices(matches[: MAX_SUGGESTIONS + 1])  # the extra row shows that there are more

    def find_by_name(self, query: str) -> list[Choice]:
        """Return the deployments with exactly this version, commit or reference. One query."""
        search_text = sanitise_input(query)
        if not search_text:
            return []
        exact_match = Q(commit__iexact=search_text) | Q(reference=search_text)
        for version in list_spellings(search_text):
            exact_match |= Q(version__iexact=version)
        matches = self.rows.filter(exact_match)
        return self._load_choices(matches[: MAX_SUGGESTIONS + 1])  # the extra row shows that there are more

    def get_note(self, row: Deployment) -> str:
        """Return the deployment's time and author, since a version can be deployed more than once."""
        deployed_at = timezone.localtime(row.deployed_at)
        return " · ".join(filter(None, (f"{deployed_at:%-d %b %Y, %H:%M}", row.author)))


class SpanningReleasePicker(ReleasePicker):
    """The deployments of several environments."""

    def get_note(self, row: Deployment) -> str:
        return f"{row.environment} · {super().get_note(row)}"


@picker_factory("environments", permission_check=lambda person: may_in_any_scope(person, SEE))
def build_environment_picker(person: Person, qualifier: str) -> EnvironmentPicker:
    """Offer the environments that the person can see, or those where they have the permission `qualifier`."""
    visible = filter_by_visibility(Environment.objects.visible_to(person), get_visibility(person, qualifier or SEE))
    return EnvironmentPicker(visible.select_related("service").order_by("service__name", PRODUCTION_FIRST, "name"))


@picker_factory("services", permission_check=lambda person: may_in_any_scope(person, SEE))
def build_service_picker(person: Person, qualifier: str) -> ServicePicker:
    return ServicePicker(Service.objects.visible_to(person).order_by("name", "slug"))


@picker_factory("places", permission_check=lambda person: may_in_any_scope(person, SEE))
def build_scope_picker(person: Person, qualifier: str) -> CompositePicker:
    """Offer both services and environments, for settings that can apply to either."""
    return CompositePicker(
        {
            "service": ServiceScopePicker(build_service_picker(person, qualifier="").all_rows),
            "environment": build_environment_picker(person, qualifier=""),
        }
    )


@picker_factory("places-to-freeze", permission_check=may_freeze_somewhere)
def build_freeze_scope_picker(person: Person, qualifier: str) -> CompositePicker:
    """Offer the freeze scopes: the organisation, a service, an environment and, for operators, all organisations."""
    global_choice = Choice("all", "All organisations in this installation", instance="all")
    visibility = get_visibility(person, FREEZE)
    services = build_service_picker(person, qualifier="").all_rows
    if not visibility.unrestricted:
        services = services.filter(pk__in=visibility.services)
    return CompositePicker(
        {"service": ServiceScopePicker(services), "environment": build_environment_picker(person, FREEZE)},
        first=[Choice("organisation", "Entire organisation", instance="organisation")]
        if visibility.unrestricted
        else [],
        last=[global_choice] if may_freeze(person, "all") else [],
    )


@picker_factory("releases", permission_check=may_see_releases)
def build_release_picker(person: Person, qualifier: str) -> ReleasePicker:
    """Offer the deployments of one or more environments. `qualifier` is a comma-separated list of their IDs."""
    visible = Deployment.objects.visible_to(person).order_by("-deployed_at")
    try:
        deployments = visible.filter(environment__in=[UUID(text) for text in qualifier.split(",")])
    except ValueError:  # a malformed ID
        deployments = visible.none()
    deployments = filter_by_visibility(deployments, get_release_visibility(person))
    has_several_environments = "," in qualifier
    if has_several_environments:
        return SpanningReleasePicker(deployments.select_related("environment__service"))
    return ReleasePicker(deployments)
