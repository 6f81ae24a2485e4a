"""Reports whether the deploy gate knows the release that it is asked about, so that a pass claims no more than that."""

from __future__ import annotations

from dataclasses import dataclass
from enum import StrEnum

from apps.accounts.scopes import Scope
from apps.accounts.visibility import Visibility
from apps.deployments.models import Deployment, Release, Service
from apps.releases.identity import resolving
from apps.releases.identity.resolving import Resolution


class IdentificationState(StrEnum):
    """What the portal made of a name."""

    IDENTIFIED = "identified"
    AMBIGUOUS = "ambiguous"
    UNKNOWN = "unknown"  # a new release, or a name that the portal has never seen for a known one
    MOVING_NAME = "moving_name"


@dataclass(frozen=True)
class Identification:
    """`release` is set if the name was identified, and `warning` if it was not."""

    state: IdentificationState
    release: Release | None = None
    warning: str = ""


def identify(resolution: Resolution, service: Service, visibility: Visibility) -> Identification:
    """Return the one release that a name passed to the deploy gate refers to, or a warning that explains why not.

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

    sees_everything = visibility.unrestricted or service.pk in visibility.services
    scope = "" if sees_everything else " in the environments that you can see"
    advice = "" if name.commit_hash else " If it was deployed under another name, also pass its commit."
    return Identification(
        IdentificationState.UNKNOWN,
        warning=f"{name} is not a known release of {service.name}{scope}, so it has no history to check.{advice}",
    )


def is_visible(deployment: Deployment, visibility: Visibility) -> bool:
    """Return True if `visibility` includes the deployment's environment."""
    return visibility.includes(Scope(deployment.service_id, deployment.environment_id))
