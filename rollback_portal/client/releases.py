"""The `gate` and `register` subcommands, for deployment pipelines."""

from __future__ import annotations

import os
from argparse import Namespace
from typing import Any

from rollback_portal.client import lookup
from rollback_portal.client.api_client import PortalClient, RejectedError, UsageError
from rollback_portal.client.terminal import sanitise

CI_VARIABLES = (("GITHUB_REF_NAME", "GITHUB_SHA"), ("CI_COMMIT_REF_NAME", "CI_COMMIT_SHA"))  # ref name, commit


def check_gate(portal: PortalClient, args: Namespace) -> dict[str, Any]:
    """Ask whether a version may be deployed."""
    service, environment = lookup.resolve_environment(portal, args.service, args.environment)
    commit = args.commit or _get_ci_commit(args.version)
    verdict: dict[str, Any] = portal.get(
        "/gate", service=service, environment=environment, version=args.version, commit=commit
    )
    return {**verdict, "service": service, "environment": environment, "version": args.version}


def _get_ci_commit(version: str) -> str | None:
    """Return the commit of the running CI job if `version` is the name of its branch or tag.

    Copies of older jobs pass only that name, but they download this client on every run.
    """
    return next((os.environ.get(sha) for ref, sha in CI_VARIABLES if os.environ.get(ref) == version), None)


def format_verdict(verdict: dict[str, Any]) -> str:
    """Format the gate's verdict with all its reasons."""
    headline = (
        f"{verdict['version']} of {verdict['service']} {'can' if verdict['pass'] else 'cannot'} be deployed "
        f"to {verdict['environment']}."
    )
    return sanitise("\n".join([headline, *(f"- {reason}" for reason in verdict["reasons"])]))


def register(portal: PortalClient, args: Namespace) -> dict[str, Any]:
    """Register a deployment. If an earlier attempt of the same job registered it, return that one unchanged."""
    if not args.reference:
        raise UsageError(
            "The hosting provider's deployment ID is required for rollbacks. Specify it with --reference ID."
        )
    service, environment = lookup.resolve_environment(portal, args.service, args.environment)
    body = {
        "service": service,
        "environment": environment,
        "version": args.version,
        "reference": args.reference,
        "commit": args.commit,
        "author": args.author,
        "summary": args.summary,
        "flags": args.flag,
        "playbook": args.playbook,
    }
    try:
        deployment: dict[str, Any] = portal.post("/deployments", body)
    except RejectedError as error:
        if not (existing := _find_existing_deployment(portal, body, error)):
            raise
        return existing
    return deployment


def _find_existing_deployment(
    portal: PortalClient, body: dict[str, Any], error: RejectedError
) -> dict[str, Any] | None:
    """After a 409 Conflict, return the deployment with the same reference and version, if there is one."""
    if error.problem["status"] != 409:
        return None
    identity_fields = ("reference", "version")
    page = portal.get("/deployments", service=body["service"], environment=body["environment"], limit=200)
    deployments = page["items"]
    return next(
        (deployment for deployment in deployments if all(deployment[name] == body[name] for name in identity_fields)),
        None,
    )


def format_registration(deployment: dict[str, Any]) -> str:
    return sanitise(f"Registered {deployment['version']} as {deployment['reference']}.")
