"""Checks and lists the runners that an environment uses."""

from __future__ import annotations

from uuid import UUID

from django.db.models import QuerySet

from apps.accounts.permissions import Actor
from apps.core.compiled_queries import compiled_query
from apps.deployments.models import Environment
from apps.providers.models import Connection, Runner
from apps.providers.runners import ProbeRoute, authorise_assignment, borrow_connection, build_probe_route


def authorise_runner(
    environment: Environment, role: str, connection: Connection, *, by: Actor, is_new: bool = False
) -> None:
    """Raise InvalidInputError if the connection has a runner that the environment may not use.

    Using a runner can need a second user's approval. Pass `is_new` to let a new environment be created in the meantime.
    """
    if connection.runner_id:
        reference = environment.to_ref()
        authorise_assignment(connection, reference, by=by, field=f"connections.{role}", is_new=is_new)


def list_assigned_runners(environment: Environment) -> list[Runner]:
    return list(Runner.objects.filter(connections__uses__environment=environment).distinct())


def find_probe_route(environment: Environment) -> ProbeRoute | None:
    """Return the runner target that hosts the environment, if any. Safe to call from any thread."""
    with borrow_connection():
        hosting = next(iter(_fetch_runner_hosts(environment.pk)), None)
        return build_probe_route(hosting, environment.to_ref()) if hosting else None


@compiled_query
def _fetch_runner_hosts(environment_id: UUID) -> QuerySet[Connection]:
    hosts = Connection.objects.filter(uses__environment=environment_id, uses__role="hosting", runner__isnull=False)
    return hosts.select_related("runner")


def find_unmonitored_url(environment: Environment) -> str:
    """Return the URL in the runner's configuration if the environment has no public URL to monitor yet, or else ""."""
    if environment.public_url:
        return ""
    runner_target = find_probe_route(environment)
    if not runner_target or runner_target.denial:  # the environment has no runner, or may not use it
        return ""
    return runner_target.declared_url


def describe_runner_access(environment: Environment) -> str:
    """Name the runners that the environment may use, for the approver of a change that weakens its rules."""
    runners = Runner.objects.filter(
        organisation_id=environment.organisation_id, environment_ids__contains=[environment.pk], revoked_at=None
    )
    names = ", ".join(runners.order_by("name").values_list("name", flat=True))
    return f"Its rollbacks could still run jobs on these runners: {names}." if names else ""
