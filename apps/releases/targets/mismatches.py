"""What a rollback target no longer fits, such as a changed port. Only planning finds it, so readiness stores it."""

from __future__ import annotations

from collections.abc import Sequence

from apps.deployments.models import Deployment, Environment


def store_mismatches(environment: Environment, target: Deployment, mismatches: Sequence[str]) -> None:
    """Store the sentences from a plan that replaces the live release with the target."""
    stored = {"live_id": str(environment.live_id), "description": " ".join(mismatches)} if mismatches else None
    if stored != target.stored_mismatch:
        target.stored_mismatch = stored
        Deployment.objects.filter(pk=target.pk).update(stored_mismatch=stored)


def describe_mismatches(environment: Environment, target: Deployment) -> str:
    """Return the stored sentences, or "" if there are none or they compare the target with another release."""
    stored = target.stored_mismatch
    if not stored or stored["live_id"] != str(environment.live_id):
        return ""
    return f"{target.version} does not fit today's ports, settings or files. {stored['description']}"
