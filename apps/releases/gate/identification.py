"""Reports whether the deploy gate knows the release that it is asked about, so that a pass claims no more than that."""

from __future__ import annotations

from dataclasses import dataclass, replace
from enum import StrEnum

from django.db.models import Q

from apps.accounts.permissions import Scope, Visibility
from apps.deployments.models import Deployment, Environment, Release
from apps.releases.identity import resolving
from apps.releases.identity.names import ReleaseName
from apps.releases.identity.release_identity import ReleaseIdentity
from apps.releases.identity.resolving import Resolution
from apps.releases.verdicts import list_verdicts


class IdentificationState(StrEnum):
    """What the portal made of a name."""

    IDENTIFIED = "identified"
    AMBIGUOUS = "ambiguous"
    UNKNOWN = "unknown"  # a new release, or a name that the portal has never seen for a known one
    MOVING_NAME = "moving_name"


@dataclass(frozen=True)
class Identification:
    """`release` is set if the name was identified, and `warning` if the gate cannot tell whether it is blocked."""

    state: IdentificationState
    release: Release | None = None
    warning: str = ""


def identify(resolution: Resolution, environment: Environment, visibility: Visibility) -> Identification:
    """Return the one release that a name passed to the deploy gate refers to, or why it has none.

    `resolution` has the name (a version, commit or image digest) and its matching deployments. Only visible ones count.
    """
    name = resolution.name
    matches = [match for match in resolution.matches if is_visible(match, visibility)]
    if releases := resolving.list_releases(matches):
        is_digest_match = Resolution(name, matches).is_one_image
        if is_digest_match or len(releases) == 1:
            return Identification(IdentificationState.IDENTIFIED, releases[0])
        ambiguity = resolving.describe_ambiguity(str(name), releases)
        warning = f"{ambiguity} The gate checked all of them. Pass the commit and the image digest to identify one."
        return Identification(IdentificationState.AMBIGUOUS, warning=warning)

    has_stable_identifier = name.has_fixed_label or name.commit_hash or name.digest
    if not has_stable_identifier:
        return Identification(
            IdentificationState.MOVING_NAME,
            warning=f"{name} cannot be identified: a branch or a moving tag may stand for any release, including one "
            "that was rolled back. Pass the commit or the image digest.",
        )

    if not _may_be_blocked_release(name, environment):
        return Identification(IdentificationState.UNKNOWN)
    return Identification(
        IdentificationState.UNKNOWN,
        warning=f"{name} is not a known release, and may be another name for one that was rolled back or marked as "
        "known bad. Pass the version, the commit and the image digest where you have them.",
    )


def _may_be_blocked_release(name: ReleaseName, environment: Environment) -> bool:
    """Return True if a release that is blocked in the environment has no kind of identifier in common with `name`."""
    kinds = _get_identifier_kinds(name)
    deployments = Deployment.objects.filter(service=environment.service_id)
    incomparable_ids = []
    for marked in deployments.filter(Q(good=False) | ~Q(rolled_back_by="")).select_related("release"):
        identity = ReleaseIdentity.load(marked)
        if kinds.isdisjoint(_get_identifier_kinds(replace(identity.name, digest=identity.digest))):
            incomparable_ids.append(marked.pk)
    verdicts = list_verdicts(incomparable_ids)
    return any(verdict.applies_to(environment.pk) for verdict in verdicts)


def _get_identifier_kinds(name: ReleaseName) -> set[str]:
    identifiers = {
        "commit": name.commit_hash,
        "digest": name.digest,
        "version": name.number,
        "build": name.has_fixed_label and not name.number and not name.own_commit,  # such as "build-45"
    }
    return {kind for kind, identifier in identifiers.items() if identifier}


def is_visible(deployment: Deployment, visibility: Visibility) -> bool:
    """Return True if `visibility` includes the deployment's environment."""
    return visibility.includes(Scope(deployment.service_id, deployment.environment_id))
