"""Finds the next step towards schema warnings for an environment or a connection. Calls no provider."""

from __future__ import annotations

from dataclasses import dataclass

from django.db import transaction
from django.db.models import QuerySet
from django.urls import reverse

from apps.accounts.models import Person
from apps.core.exceptions import ApplicationError
from apps.databases.sources import get_bindings, get_compose_target
from apps.deployments.freezes import lock_organisation
from apps.deployments.models import Environment
from apps.deployments.services import change_environment, require_active
from apps.providers.models import Connection
from apps.providers.registry import get_provider
from apps.providers.runners import build_consent_command, is_manual_installation
from rollback_portal.sdk.capabilities.catalogue import SupportsCatalogue

NEON_PROVIDER = "neon"  # its API could read a catalogue only with a role's password, which the portal never fetches
ROLE_SQL = """CREATE ROLE rollback_portal LOGIN PASSWORD <quoted password>;
GRANT SELECT ON <history tables> TO rollback_portal;"""


@dataclass(frozen=True)
class SetupStep:
    """An imperative sentence, with a command for the runner's server or a page if the step has one."""

    instruction: str
    command: str = ""
    url: str = ""


def find_setup_step(environment: Environment) -> SetupStep | None:
    """Return the step that the connections suggest, for an environment in which no schema is read."""
    bindings = environment.connections.filter(role__in=("database", "hosting")).order_by("role")
    for binding in bindings.select_related("connection__runner"):
        connection = binding.connection
        if connection.provider == NEON_PROVIDER:
            url = reverse("providers:connection", args=[connection.pk], fragment="schema-warnings")
            return SetupStep(f"Add a read-only SQL connection to the database of “{connection.name}”.", url=url)
        if connection.runner and (target := get_compose_target(connection)):
            if connection.runner.is_outdated:
                url = reverse("providers:runner", args=[connection.runner.pk])
                return SetupStep(f"Upgrade the runner “{connection.runner}”.", url=url)
            if is_manual_installation(target):
                return SetupStep(
                    f"On the server of “{connection.runner}”, add the key “databases” to the project’s table in "
                    "runner.toml, and restart the runner. See “Run without systemd” in docs/configure/runners.md."
                )
            command = build_consent_command("--read-schema", connection.runner, target)
            instruction = f"On the server of “{connection.runner}”, let the runner read the database’s structure."
            return SetupStep(instruction, command)
    return None


def needs_sql_connection(connection: Connection) -> bool:
    """Return whether it is a Neon connection that is unused, or has an environment without an SQL connection."""
    if connection.provider != NEON_PROVIDER:
        return False
    uses = connection.uses.filter(environment__archived_at=None)
    readable = get_bindings().exclude(role="hosting").values("environment")
    return not uses.exists() or uses.exclude(environment__in=readable).exists()


def get_schema_role(connection: Connection) -> str:
    """Return the least privileged role in which the connection's catalogue is read, or "" if it has no catalogue."""
    provider = get_provider(connection.provider)
    role = "data" if "data" in provider.roles else "database"
    return role if isinstance(provider, SupportsCatalogue) else ""


def get_vacant_environments(role: str, person: Person) -> QuerySet[Environment]:
    """Return the active environments that have no connection for the role."""
    environments = Environment.objects.visible_to(person).active().exclude(connections__role=role)
    return environments.select_related("service").order_by("service__name", "name")


@transaction.atomic
def enable_warnings(environment: Environment, connection: Connection, *, by: Person) -> None:
    """Assign the connection to its schema role, unless another has it. Raises ApplicationError or ForbiddenError."""
    role = get_schema_role(connection)
    if not role:
        raise ApplicationError(f"“{connection.name}” cannot read a schema. Add an SQL connection.", code="no_catalogue")
    lock_organisation(environment.organisation_id)
    require_active(environment)
    if environment.connections.filter(role=role).exclude(connection=connection).exists():
        raise ApplicationError(
            f"{environment} already has a {role} connection. Nothing was changed. To replace it, edit the environment.",
            code="role_taken",
        )
    change_environment(environment, by=by, connections={role: connection})
