"""The playbooks that come with the product, one file each in `playbooks/`."""

from __future__ import annotations

from dataclasses import dataclass
from functools import cache
from pathlib import Path
from typing import Any

from apps.accounts.models import Organisation
from apps.deployments.events import ENVIRONMENT_CHANGED, ENVIRONMENT_CREATED
from apps.deployments.models import Environment
from apps.playbooks import library
from apps.playbooks.definition.playbook import Definition
from apps.playbooks.file_format.parser import parse
from apps.playbooks.lifecycle import keep_shipped
from apps.playbooks.models import Playbook
from apps.timeline.audit_log import SYSTEM

FOLDER = Path(__file__).resolve().parents[2] / "playbooks"


@dataclass(frozen=True)
class Shipped:
    """One file: the text people read, comments included, and what it says."""

    text: str
    definition: Definition

    def fits(self, organisation: str, services: frozenset[str], connected: frozenset[str]) -> bool:
        """Say whether it can run in an environment of the organisation (by slug).

        `services` holds the slugs of the services whose environment is asked about, `connected` the
        connection roles that environment has.
        """
        limits = self.definition.fits
        here = not limits.organisations or organisation in limits.organisations
        for_us = not limits.services or not services.isdisjoint(limits.services)
        return here and for_us and self.definition.roles_used <= connected


@cache
def shipped() -> tuple[Shipped, ...]:
    """Return all shipped playbooks by file name. Raises Invalid where one cannot be read."""
    texts = (path.read_text(encoding="utf-8") for path in sorted(FOLDER.glob("*.yaml")))
    return tuple(Shipped(text, parse(text)) for text in texts)


def publish_shipped(organisation: Organisation, *, by: Any = SYSTEM) -> list[Playbook]:
    """Publish as revision 1 every shipped playbook that fits and is not there yet; return those.

    Safe to call as often as one likes: a playbook the organisation has, in whatever revision, is left alone.
    """
    places = [_place(environment) for environment in _environments(organisation)]
    made = []
    for one in shipped():
        fits = any(one.fits(organisation.slug, services, connected) for services, connected in places)
        if fits and not library.exists(organisation.pk, one.definition.slug):
            made.append(keep_shipped(organisation, one.text, one.definition, by=by))
    return [playbook for playbook in made if playbook is not None]


def listen(sender: Any, *, kind: str, organisation_id: Any, **more: Any) -> None:
    """Publish what fits as soon as an organisation has a new environment, or an old one has other connections.

    Only a shortcut: `bin/portal prepare` does the same for every organisation at each start.
    """
    if kind in (ENVIRONMENT_CREATED.name, ENVIRONMENT_CHANGED.name):
        publish_shipped(Organisation.objects.get(pk=organisation_id))


def _environments(organisation: Organisation) -> list[Environment]:
    rows = Environment.objects.filter(organisation=organisation)
    return list(rows.select_related("service").prefetch_related("connections"))


def _place(environment: Environment) -> tuple[frozenset[str], frozenset[str]]:
    connected = frozenset(use.role for use in environment.connections.all())
    return frozenset({environment.service.slug}), connected
