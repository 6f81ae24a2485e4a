"""The names of the services, organisations and playbooks that a playbook refers to by slug."""

from __future__ import annotations

from collections.abc import Sequence
from functools import cached_property

from apps.accounts.models import Person
from apps.core.pickers.picker import Choice, StaticPicker
from apps.deployments.models import Service
from apps.playbooks import library
from apps.web.pickers import with_search_url


class ReferenceNames:
    """Names as one person may see them. Each kind takes one query, when it is first needed."""

    def __init__(self, viewer: Person) -> None:
        self._viewer = viewer

    def get_name(self, field: str, slug: str) -> str:
        """Return the name for a slug in `services`, `organisations` or a field that refers to a playbook."""
        if field == "services":
            if service := self._services_by_slug.get(slug):
                return f"{service.name} (archived)" if service.archived_at else service.name
            return f"{slug} (unknown or hidden from you)"  # telling the two apart would reveal that a service exists
        if field == "organisations":
            organisation = self._viewer.organisation
            return organisation.name if slug == organisation.slug else f"{slug} (another organisation)"
        return self._playbook_names.get(slug) or f"{slug} (unknown)"

    def build_picker(self, field: str, listed_slugs: Sequence[str]) -> StaticPicker:
        """Return the choices for `services` or `organisations`. Each listed slug is one, exactly as it is written."""
        if field == "organisations":
            slugs = dict.fromkeys([self._viewer.organisation.slug, *listed_slugs])
            return StaticPicker("organisation", [Choice(slug, self.get_name(field, slug)) for slug in slugs])
        services = self._services_by_slug
        listed_services = {services.get(slug) for slug in listed_slugs}
        other_slugs = [
            service.slug for service in services.values() if not service.archived_at and service not in listed_services
        ]
        # The search box submits current slugs, also for a service that the playbook lists under a former one.
        choices = [
            Choice(slug, self.get_name(field, slug), aliases=(services[slug].slug,) if slug in services else ())
            for slug in dict.fromkeys([*listed_slugs, *other_slugs])
        ]
        choices.sort(key=lambda choice: (choice.value not in services, choice.text.casefold()))
        picker = StaticPicker("service", choices)
        with_search_url("services", "", picker)
        return picker

    @cached_property
    def _services_by_slug(self) -> dict[str, Service]:
        services = list(Service.objects.visible_to(self._viewer).only("slug", "former_slugs", "name", "archived_at"))
        by_former_slug = {slug: service for service in services for slug in service.former_slugs}
        return by_former_slug | {service.slug: service for service in services}

    @cached_property
    def _playbook_names(self) -> dict[str, str]:
        return dict(library.get_playbooks(self._viewer.organisation_id).values_list("slug", "name"))
