"""The built-in playbooks, one file each in `playbooks/`."""

from __future__ import annotations

from dataclasses import dataclass
from functools import cache
from pathlib import Path

from apps.accounts.models import Organisation, Person
from apps.deployments.events import ENVIRONMENT_CHANGED, ENVIRONMENT_CREATED
from apps.deployments.models import Environment
from apps.playbooks import library
from apps.playbooks.definition.catalogue import get_installed_catalogue
from apps.playbooks.definition.effects import Operation, starts_service
from apps.playbooks.definition.playbook import Definition
from apps.playbooks.file_format.parser import parse
from apps.playbooks.lifecycle import publish_built_in
from apps.playbooks.models import Playbook
from apps.timeline.audit_log import SYSTEM, System
from apps.timeline.consumers import event_handler
from apps.timeline.models import Event
from rollback_portal.sdk.capabilities.hosting import RESUME_GITOPS_ACTION

PLAYBOOKS_DIR = Path(__file__).resolve().parents[2] / "playbooks"


@dataclass(frozen=True)
class BuiltInPlaybook:
    """A built-in playbook: its source text, including comments, and its parsed definition."""

    text: str
    definition: Definition

    def applies_to(
        self, organisation_slug: str, service_slugs: frozenset[str], connected_roles: frozenset[str]
    ) -> bool:
        """Return True if it is written for an environment with this organisation, service and connection roles."""
        restrictions = self.definition.applies_to
        organisation_matches = not restrictions.organisations or organisation_slug in restrictions.organisations
        service_matches = restrictions.includes_service(service_slugs)
        return organisation_matches and service_matches and self.definition.expected_roles <= connected_roles


@cache
def load_playbooks(directory: Path) -> tuple[BuiltInPlaybook, ...]:
    """Return the directory's playbooks, ordered by file name. Raises a parse error if a file is invalid."""
    texts = (path.read_text(encoding="utf-8") for path in sorted(directory.glob("*.yaml")))
    return tuple(BuiltInPlaybook(text, parse(text)) for text in texts)


def load_built_in() -> tuple[BuiltInPlaybook, ...]:
    return load_playbooks(PLAYBOOKS_DIR)


def publish_applicable(
    organisation: Organisation, *, by: Person | System = SYSTEM, directory: Path = PLAYBOOKS_DIR
) -> list[Playbook]:
    """Publish as revision 1 every applicable playbook in `directory` that the organisation lacks, and return those.

    Idempotent: an existing playbook is never changed, whatever its revision.
    """
    environments = _list_environments(organisation)
    supports_gitops = any(_supports_action(environment, RESUME_GITOPS_ACTION) for environment in environments)
    supports_starts = any(_supports_action(environment, Operation.START_SERVICE) for environment in environments)
    published = []
    for built_in in load_playbooks(directory):
        if built_in.definition.resumes_gitops and not supports_gitops:  # it needs a host with Argo CD or Flux support
            continue
        if starts_service(built_in.definition) and not supports_starts:
            continue
        is_applicable = any(
            built_in.applies_to(organisation.slug, environment.service.known_slugs, _get_connected_roles(environment))
            for environment in environments
        )
        if is_applicable and not library.exists(organisation.pk, built_in.definition.slug):
            published.append(publish_built_in(organisation, built_in.text, built_in.definition, by=by))
    return [playbook for playbook in published if playbook is not None]  # None if it was created concurrently


@event_handler("publish built-in playbooks", ENVIRONMENT_CREATED, ENVIRONMENT_CHANGED, eager=True)
def publish_for_environment(event: Event) -> None:
    publish_applicable(event.organisation)


def _list_environments(organisation: Organisation) -> list[Environment]:
    environments = Environment.objects.active().filter(organisation=organisation)
    return list(environments.select_related("service").prefetch_related("connections__connection"))


def _supports_action(environment: Environment, action: str) -> bool:
    """Return True if the environment's hosting provider has the action."""
    implementations = get_installed_catalogue().get_actions(f"hosting.{action}")
    providers = {implementation.provider for implementation in implementations}
    return any(binding.connection.provider in providers for binding in environment.connections.all())


def _get_connected_roles(environment: Environment) -> frozenset[str]:
    return frozenset(binding.role for binding in environment.connections.all())
