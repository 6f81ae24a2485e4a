"""Shared arguments of the freeze commands: the acting person and the scope."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Any

from django.core.management.base import CommandError, CommandParser

from apps.accounts.models import Person
from apps.deployments.freezes import FREEZE_TARGETS
from apps.deployments.models import Environment, Service


@dataclass(frozen=True)
class FreezeScope:
    scope: str
    service: Service | None = None
    environment: Environment | None = None


def add_freeze_arguments(parser: CommandParser) -> None:
    parser.add_argument("--user", required=True, metavar="EMAIL", help="acting user, recorded in the audit log")
    parser.add_argument("--organisation", metavar="SLUG", help="required if the user belongs to several organisations")
    parser.add_argument("--service", metavar="SLUG", help="limit to this service")
    parser.add_argument("--environment", metavar="NAME", help="limit to this environment (requires --service)")
    parser.add_argument("--all", action="store_true", help="apply to all organisations in this installation")
    parser.add_argument(
        "--stops", choices=FREEZE_TARGETS, default="rollbacks", help="what is frozen (default: rollbacks)"
    )
    parser.add_argument("--reason", required=True, help="recorded in the audit log")


def get_person_by_email(email: str, organisation_slug: str | None) -> Person:
    """Return the active person with this email address. Raises CommandError if there is none or several."""
    matches = Person.objects.filter(email__iexact=email.strip(), active=True).select_related("organisation", "user")
    if organisation_slug:
        matches = matches.filter(organisation__slug=organisation_slug)
    people = list(matches)
    if not people:
        raise CommandError(f"No active user found with the email address {email}. Nothing was changed.")
    if len(people) > 1:
        slugs = ", ".join(person.organisation.slug for person in people)
        raise CommandError(f"{email} belongs to several organisations. Specify one with --organisation: {slugs}.")
    return people[0]


def resolve_freeze_scope(person: Person, options: dict[str, Any]) -> FreezeScope:
    """Resolve the options to a scope in the person's organisation. Raises CommandError."""
    if options["all"]:
        return FreezeScope("all")
    if not options["service"]:
        if options["environment"]:
            raise CommandError("--environment requires --service SLUG.")
        return FreezeScope("organisation")
    service = Service.objects.visible_to(person).filter(slug__or_former=options["service"]).first()
    if service is None:
        raise CommandError(f"Service {options['service']} not found in {person.organisation.slug}.")
    if not options["environment"]:
        return FreezeScope("service", service)
    environment = service.environments.select_related("service").filter(name__or_former=options["environment"]).first()
    if environment is None:
        raise CommandError(f"Environment {options['environment']} not found in {service.slug}.")
    return FreezeScope("environment", service, environment)
