"""The row lock that serialises changes to an environment and its deployments."""

from __future__ import annotations

from apps.deployments.models import Environment


def lock_environment(environment: Environment) -> Environment:
    """Lock the environment until the end of the transaction, and return a fresh copy.

    The lock and the read are separate queries: a join made while waiting for the lock would see a stale or missing live
    release.
    """
    Environment.objects.select_for_update(no_key=True).get(pk=environment.pk)
    return Environment.objects.select_related("service", "live").get(pk=environment.pk)
