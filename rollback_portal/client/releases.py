"""The `gate` and `register` subcommands, for deployment pipelines."""

from __future__ import annotations

import os
import sys
import time
from argparse import Namespace
from typing import TypedDict
from urllib.parse import quote

from rollback_portal.client import lookup, outage_policy
from rollback_portal.client.api_client import RETRY_DELAYS_SECONDS, PortalClient, RejectedError, UnavailableError
from rollback_portal.client.migration_options import parse_migrations
from rollback_portal.client.resources import Deployment, Migration, Versioned
from rollback_portal.client.terminal import sanitise

CI_VARIABLES = (("GITHUB_REF_NAME", "GITHUB_SHA"), ("CI_COMMIT_REF_NAME", "CI_COMMIT_SHA"))  # ref name, commit
SHORT_COMMIT_LENGTH = 12
SHORT_DIGEST_LENGTH = len("sha256:") + 12


class Release(Versioned):
    commit: str
    image_digest: str


# The API's response, with the service, environment and version added. `pass` is a keyword, so this is not a class.
GateVerdict = TypedDict(
    "GateVerdict",
    {
        "pass": bool,
        "reasons": list[str],
        "warnings": list[str],
        "release": Release | None,
        "service": str,
        "environment": str,
        "version": str,
    },
)


def check_gate(portal: PortalClient, args: Namespace) -> GateVerdict:
    """Ask whether a version may be deployed. Prints to stderr which release was checked, and any warnings."""
    # If the pipeline is set to deploy when the portal is unreachable, one dropped connection must not be enough.
    for delay in RETRY_DELAYS_SECONDS:
        try:
            return _request_verdict(portal, args)
        except UnavailableError as error:
            would_deploy_unchecked = outage_policy.should_continue(args, error)
            if not would_deploy_unchecked:
                raise
        time.sleep(delay)
    return _request_verdict(portal, args)


def _request_verdict(portal: PortalClient, args: Namespace) -> GateVerdict:
    service, environment = lookup.resolve_environment(portal, args.service, args.environment)
    commit = args.commit or _get_ci_commit(args.version)
    fixes_path = f"/services/{quote(service, safe='')}/environments/{quote(environment, safe='')}/fixes"
    release = {"version": args.version, "commit": commit, "image_digest": args.image_digest}
    for rollback in " ".join(args.fixes).replace(",", " ").split():  # a CI variable holds a list, or nothing
        result = portal.post(fixes_path, {"rollback": rollback, **release})
        print(sanitise(result["detail"]), file=sys.stderr)
    verdict: GateVerdict = portal.get("/gate", service=service, environment=environment, **release)
    if not args.json:
        for note in _list_notes(verdict):
            print(sanitise(note), file=sys.stderr)
        if os.environ.get("GITHUB_ACTIONS") == "true":
            _annotate_workflow_run(verdict["warnings"])
    return {**verdict, "service": service, "environment": environment, "version": args.version}


def _annotate_workflow_run(warnings: list[str]) -> None:
    """Show the warnings in the run's summary, because nobody reads the log of a job that passes."""
    for warning in warnings:
        single_line = " ".join(sanitise(warning).split())
        message = single_line.replace("%", "%25")  # GitHub workflow commands use percent-encoding
        print(f"::warning title=Deploy gate::{message}", file=sys.stderr)


def _list_notes(verdict: GateVerdict) -> list[str]:
    """Return lines that name the checked release and list the warnings."""
    warnings = [f"Warning: {warning}" for warning in verdict["warnings"]]
    release = verdict["release"]
    if not release:
        return warnings
    identity = release["version"]
    if commit := release["commit"]:
        identity += f", commit {commit[:SHORT_COMMIT_LENGTH]}"
    if digest := release["image_digest"]:
        identity += f", image {digest[:SHORT_DIGEST_LENGTH]}"
    return [f"Identified as {identity}.", *warnings]


def _get_ci_commit(version: str) -> str | None:
    """Return the commit of the running CI job if `version` is the name of its branch or tag.

    This is the default for --commit, which older pipeline definitions do not pass.
    """
    for ref_variable, commit_variable in CI_VARIABLES:
        if os.environ.get(ref_variable) == version:
            return os.environ.get(commit_variable)
    return None


def format_verdict(verdict: GateVerdict) -> str:
    """Format the gate's verdict with all its reasons."""
    verb = "passes the deploy gate for" if verdict["pass"] else "cannot be deployed to"
    lines = [f"{verdict['version']} of {verdict['service']} {verb} {verdict['environment']}."]
    lines += [f"- {reason}" for reason in verdict["reasons"]]
    return sanitise("\n".join(lines))


def register(portal: PortalClient, args: Namespace) -> Deployment:
    """Register a deployment. If an earlier attempt of the same job registered it, return that one unchanged."""
    migrations = parse_migrations(args.migration)
    location = lookup.resolve_environment(portal, args.service, args.environment)
    body = {
        "service": location.service,
        "environment": location.environment,
        "version": args.version,
        "reference": args.reference,
        "commit": args.commit,
        "image_digest": args.image_digest,
        "author": args.author,
        "summary": args.summary,
        "flags": args.flag,
        "migrations": migrations,
        "env_changes": [text.partition("=")[0] for text in args.changed_variable],  # a value is never sent
        "losses": args.data_loss,
        "good": True if args.good else None,  # false would mark it as known bad
        "playbook": args.playbook,
    }
    try:
        # An empty list is sent, because "no migrations" differs from not reporting them.
        deployment: Deployment = portal.post("/deployments", body, keep_empty=["migrations"])
    except RejectedError as error:
        if error.code != "already_there":
            raise
        existing = _find_existing_deployment(portal, location, args)
        if existing is None:
            raise
        deployment = existing

    # Registering a deployment again does not overwrite it, so check that it has the requested values.
    if migrations is not None and not _has_migrations(deployment, migrations):
        raise _build_conflict(deployment, "already has a different migration report, which cannot be replaced.")
    if args.good and not deployment["good"]:
        raise _build_conflict(deployment, "was not marked as known good. Mark it on the service's page.")
    return deployment


def _build_conflict(deployment: Deployment, predicate: str) -> RejectedError:
    detail = f"{deployment['version']} is registered, but {predicate}"
    return RejectedError({"title": "Conflict", "status": 409, "code": "already_there", "detail": detail})


def _find_existing_deployment(
    portal: PortalClient, location: lookup.EnvironmentName, args: Namespace
) -> Deployment | None:
    """Return the newest deployment with the registration's version and, if it has one, its reference."""
    page = portal.get("/deployments", service=location.service, environment=location.environment, limit=200)
    matches: list[Deployment] = [deployment for deployment in page["items"] if deployment["version"] == args.version]
    if args.reference:
        matches = [deployment for deployment in matches if args.reference in _list_references(deployment)]
    return matches[0] if matches else None


def _list_references(deployment: Deployment) -> list[str]:
    """Return the provider's reference for the deployment, and any others that it was registered with."""
    return [deployment["reference"], *deployment.get("aliases", [])]


def _has_migrations(deployment: Deployment, migrations: list[Migration]) -> bool:
    stored_migrations = [
        Migration(id=stored["id"], kind=stored["kind"], reversible=stored["reversible"])
        for stored in deployment["migrations"]
    ]
    return stored_migrations == migrations


def format_registration(deployment: Deployment) -> str:
    """Format the registration, and whether the hosting provider lists the deployment."""
    lines = [f"Registered {deployment['version']} as {deployment['reference']}."]
    if variables := deployment.get("changed_variables"):
        lines.append(f"Changed variables: {', '.join(variables)}.")
    lines += [f"Data loss on rollback: {loss}" for loss in deployment.get("losses", [])]
    is_confirmed = deployment.get("confirmed")  # None if there is no hosting provider, or it was not checked
    if is_confirmed:
        lines.append("Confirmed by the hosting provider.")
    elif is_confirmed is False:
        lines.append("Unconfirmed: the hosting provider has not reported this deployment yet.")
    if blocked_reason := deployment.get("blocked_reason"):
        lines.append(f"Warning: {deployment['version']} is not live. {blocked_reason}")
    return sanitise("\n".join(lines))
