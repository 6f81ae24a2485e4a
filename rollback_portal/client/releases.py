"""`gate` and `register`: what a deploy pipeline asks, and what it tells."""

from __future__ import annotations

import os
from argparse import Namespace
from typing import Any

from rollback_portal.client import places
from rollback_portal.client.portal import Misused, Portal, Refusal
from rollback_portal.client.terminal import plain

CI_VARIABLES = (("GITHUB_REF_NAME", "GITHUB_SHA"), ("CI_COMMIT_REF_NAME", "CI_COMMIT_SHA"))  # ref name, commit


def gate(portal: Portal, given: Namespace) -> dict[str, Any]:
    """Ask whether a version may go out."""
    service, environment = places.place(portal, given.service, given.environment)
    commit = given.commit or _get_ci_commit(given.version)
    verdict: dict[str, Any] = portal.get(
        "/gate", service=service, environment=environment, version=given.version, commit=commit
    )
    return {**verdict, "service": service, "environment": environment, "version": given.version}


def _get_ci_commit(version: str) -> str | None:
    """Return the commit of the running CI job if `version` is the name of its branch or tag.

    Copies of older jobs pass only that name, but they download this client on every run.
    """
    return next((os.environ.get(sha) for ref, sha in CI_VARIABLES if os.environ.get(ref) == version), None)


def verdict(found: dict[str, Any]) -> str:
    """Return the answer with every reason."""
    what = (
        f"{found['version']} of {found['service']} may {'' if found['pass'] else 'not '}go to {found['environment']}."
    )
    return plain("\n".join([what, *(f"- {reason}" for reason in found["reasons"])]))


def register(portal: Portal, given: Namespace) -> dict[str, Any]:
    """Register a deployment. One that was registered by an earlier try of the same job is left as it is."""
    if not given.reference:
        raise Misused("Give the host's own id of the deployment, by which it can be put back: --reference ID.")
    service, environment = places.place(portal, given.service, given.environment)
    body = {
        "service": service,
        "environment": environment,
        "version": given.version,
        "reference": given.reference,
        "commit": given.commit,
        "author": given.author,
        "summary": given.summary,
        "flags": given.flag,
        "playbook": given.playbook,
    }
    try:
        registered: dict[str, Any] = portal.post("/deployments", body)
    except Refusal as refusal:
        if not (known := _registered(portal, body, refusal)):
            raise
        return known
    return registered


def _registered(portal: Portal, body: dict[str, Any], refusal: Refusal) -> dict[str, Any] | None:
    if refusal.problem["status"] != 409:
        return None
    same = ("reference", "version")
    known = portal.get("/deployments", service=body["service"], environment=body["environment"], limit=200)["items"]
    return next((one for one in known if all(one[name] == body[name] for name in same)), None)


def registered(deployment: dict[str, Any]) -> str:
    """Return what is known now."""
    return plain(f"{deployment['version']} is registered as {deployment['reference']}.")
