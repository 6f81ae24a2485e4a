"""Match what a pipeline wants to deploy against registered releases.

A version is only a label: pipelines reuse branch names and move tags. The commit decides wherever it is known.
"""

from __future__ import annotations

import re

from apps.deployments.models import Deployment, Environment
from apps.deployments.production.live_release import get_active_pin
from apps.deployments.versions import SHORT_COMMIT_LENGTH, is_same_version, list_spellings

COMMIT_SHA = re.compile(rf"[0-9a-fA-F]{{{SHORT_COMMIT_LENGTH},64}}")


def is_same_commit(first: str, second: str) -> bool:
    """Return whether two commit ids are equal, or one abbreviates the other. An empty id matches nothing."""
    shorter, longer = sorted((first.lower(), second.lower()), key=len)
    return longer.startswith(shorter) if len(shorter) >= SHORT_COMMIT_LENGTH else bool(shorter) and shorter == longer


def is_sha_of(version: str, commit: str) -> bool:
    """Return whether a version label is the full or abbreviated SHA of `commit`."""
    return bool(COMMIT_SHA.fullmatch(version)) and is_same_commit(version, commit)


def is_ambiguous(environment: Environment, version: str, commit: str = "") -> bool:
    """Return whether the label refers to more than one commit in this environment, counting `commit`."""
    releases = environment.deployments.filter(version__in=list_spellings(version))
    registered_commits = set(releases.values_list("commit", flat=True))
    known_commits = (registered_commits | {commit}) - {""}
    longest_commit = max(known_commits, key=len, default="")
    if not all(is_same_commit(known_commit, longest_commit) for known_commit in known_commits):
        return True
    # Without commits to compare, a rollback between two releases with this label shows that they differ.
    pin = get_active_pin(environment) if "" in registered_commits else None
    if pin is None or not is_same_version(pin.deployment.version, version):
        return False
    return releases.exclude(rolled_back_by="").exists()


def is_release(deployment: Deployment, version: str, commit: str) -> bool:
    """Return whether `version` and `commit` identify this deployment. An ambiguous label alone does not."""
    if not (is_same_version(deployment.version, version) or is_sha_of(version, deployment.commit)):
        return False
    if commit and deployment.commit:
        return is_same_commit(deployment.commit, commit)
    return not is_ambiguous(deployment.environment, version, commit)


def find_rolled_back(environment: Environment, version: str, commit: str) -> Deployment | None:
    """Return a rolled-back release that `version` and `commit` may refer to."""
    live_commit = environment.live.commit if environment.live else ""
    for release in environment.deployments.exclude(rolled_back_by=""):
        if commit and release.commit and not is_same_commit(release.commit, commit):
            continue
        if is_same_version(release.version, version):
            return release
        has_same_code = is_same_commit(release.commit, commit) or is_sha_of(version, release.commit)
        # If the same commit is live under another version, it was not the code that was rolled back.
        if has_same_code and not is_same_commit(release.commit, live_commit):
            return release
    return None
