"""Match what a pipeline wants to deploy against registered releases.

A version is only a label: pipelines reuse branch names and move tags. An image digest decides wherever it is known,
and then the commit.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

from django.db.models import QuerySet

from apps.deployments.models import Deployment, Environment
from apps.releases.identity.names import ReleaseName, parse_name
from apps.releases.identity.release_identity import ReleaseIdentity, has_same_build
from apps.releases.identity.resolving import Resolution, has_several_commits, resolve
from apps.releases.tracking.live_release import get_active_pin
from apps.releases.verdicts import ROLLED_BACK, Verdict, get_release_verdicts, list_verdicts


def resolve_release_name(environment: Environment, name: ReleaseName) -> Resolution:
    """Find the name among the deployments of the environment's service."""
    return resolve(Deployment.objects.filter(service=environment.service_id), name, environment.pk)


def is_ambiguous(environment: Environment, version: str, commit: str = "") -> bool:
    """Return whether a version label, such as "main", has been used for different code in the environment.

    `commit` is one more commit with that label, which may not be registered yet.
    """
    name = parse_name(version)
    resolution = resolve(environment.deployments.all(), name)
    deployments = [deployment for deployment in resolution.candidates if _has_similar_label(deployment, name)]
    if has_several_commits(
        [ReleaseIdentity(commit=commit.strip()), *map(ReleaseIdentity.from_deployment, deployments)]
    ):
        return True
    if all(deployment.commit for deployment in deployments):
        return False
    # Some deployments have no commit. If one "main" was rolled back to another "main", they must still have differed.
    return _was_rolled_back_to_same_label(environment, deployments, name)


def _was_rolled_back_to_same_label(
    environment: Environment, deployments: Sequence[Deployment], name: ReleaseName
) -> bool:
    """Return whether one of `deployments`, which are labelled `name`, was rolled back to a release with that label."""
    pin = get_active_pin(environment)  # after a rollback, this keeps production on the rollback's target
    if pin is None or not _has_similar_label(pin.deployment, name):
        return False
    for deployment in deployments:
        has_own_configuration = deployment.is_configuration_change or deployment.configuration
        if deployment.rolled_back_by and not (has_own_configuration and has_same_build(deployment, pin.deployment)):
            return True
    return False


def is_release(deployment: Deployment, version: str, commit: str) -> bool:
    """Return whether `version` and `commit`, which may be empty, identify this deployment."""
    name = parse_name(version, commit)
    identity = ReleaseIdentity.load(deployment)
    if identity.has_digest_of(name):
        return True
    if name.digest and identity.digest:
        return False  # both digests are known, and they differ

    environment = deployment.environment
    if not name.has_same_label(parse_name(deployment.version)):
        # The version may be another name for the deployment, such as its reference. A similar one needs the commit.
        resolution = resolve(environment.deployments.all(), parse_name(version))
        has_commit = identity.has_certain_commit_of(name)
        is_similar = deployment in resolution.closest or _has_similar_label(deployment, name)
        if deployment not in resolution.matches and not (is_similar and has_commit):
            return False
    if name.commit and deployment.commit:
        return ReleaseIdentity.from_deployment(deployment).has_recorded_commit(name.commit)
    # There are no commits to compare, so trust the version unless it has been reused for different code.
    return not is_ambiguous(environment, version, commit)


def find_latest_match(
    deployments: QuerySet[Deployment], version: str, commit: str, *, accept_similar: bool
) -> Deployment | None:
    """Return the latest of `deployments` that best matches `version` and `commit`, or None."""
    resolution = resolve(deployments, parse_name(version, commit))
    # Prefer exact matches, then other images of the same code, then uncertain matches.
    matches = resolution.closest or resolution.other_builds or resolution.possible
    if not accept_similar:
        matches = resolution.matches or [
            match for match in matches if ReleaseIdentity.load(match).has_same_label_or_commit(resolution.name)
        ]
    # Among those, prefer one that CI registered, because one that was only discovered by polling has fewer details.
    registered = [match for match in matches if not match.discovered]
    preferred = registered or matches
    return preferred[0] if preferred else None


def find_verdicts(environment: Environment, resolution: Resolution) -> list[Verdict]:
    """Return the verdicts (known-bad and rolled-back marks) that apply to a release name in the environment.

    `resolution` has the parsed name and the deployments that it may refer to.
    """
    name = resolution.name
    if resolution.is_one_image:
        verdicts = _list_known_image_verdicts(environment, resolution)
    else:
        verdicts = _list_verdicts(environment, [*resolution.candidates, *resolution.other_builds])
        if name.digest:  # a newly built image is affected by faults in its code, but not by another image's bad build
            verdicts = _select_for_new_build(verdicts)
    if verdicts := verdicts or _list_similar_version_verdicts(environment, resolution):
        return verdicts

    # A rollback that changed only configuration yields no verdict above, because the code was not at fault. It still
    # blocks that version in the environment where it happened.
    return [
        Verdict(ROLLED_BACK, deployment, is_service_wide=False)
        for deployment in resolution.candidates
        if deployment.environment_id == environment.pk and _was_label_rolled_back(deployment, name)
    ]


def _list_similar_version_verdicts(environment: Environment, resolution: Resolution) -> list[Verdict]:
    """Return the verdicts on other spellings of the version that a commit, digest or reference stands for.

    A deployment of "1.2.0_45" without a commit is not linked to the release "1.2.0+45", but may be the same build.
    """
    if resolution.name.number and not resolution.is_one_image:  # its other spellings are among the candidates
        return []
    identities = {match.version: ReleaseIdentity.load(match) for match in resolution.matches}
    without_commit = Deployment.objects.filter(service=environment.service_id, commit="")
    similar = [
        deployment
        for version, identity in identities.items()
        if identity.version_number
        for deployment in resolve(without_commit, parse_name(version), environment.pk).similar
        if _has_similar_label(deployment, identity.name) and not identity.differs_from(ReleaseIdentity.load(deployment))
    ]
    return _list_verdicts(environment, similar) if similar else []


def _list_known_image_verdicts(environment: Environment, resolution: Resolution) -> list[Verdict]:
    """Return the known-bad and rolled-back marks on a registered image, and on the code that it was built from."""
    verdicts = _list_verdicts(environment, resolution.matches)
    if any(ReleaseIdentity.load(match).commit for match in resolution.matches):
        return verdicts

    # No commit is stored for the image, so identify its code by the commit or version that the caller supplied.
    name = resolution.name
    # An image that was registered but never deployed must not unblock its version, so the version still counts for it.
    was_deployed = any(match.confirmed or match.served_at for match in resolution.matches)
    if was_deployed:
        name = replace(name, text="", label="", number="")  # drop the version, to search by commit alone
    return verdicts + _list_code_verdicts(environment, name)


def is_build_rollback(verdict: Verdict) -> bool:
    """Return whether the verdict records a rollback to a different image that was built from the same code."""
    source = verdict.deployment
    target = source.rolled_back_to if verdict.kind == ROLLED_BACK else None
    return target is not None and ReleaseIdentity.load(source).is_rebuild_of(ReleaseIdentity.load(target))


def _list_verdicts(environment: Environment, deployments: Sequence[Deployment]) -> list[Verdict]:
    """Return the distinct verdicts on these deployments' releases that apply in the environment."""
    by_release = get_release_verdicts(deployment.release_id for deployment in deployments)
    verdicts = [verdict for release_verdicts in by_release.values() for verdict in release_verdicts]
    # A deployment that is not linked to a release has only its own verdicts.
    unlinked_ids = [deployment.pk for deployment in deployments if deployment.release_id is None]
    verdicts += list_verdicts(unlinked_ids)
    distinct = {(verdict.kind, verdict.deployment.pk): verdict for verdict in verdicts}
    return [verdict for verdict in distinct.values() if verdict.applies_to(environment.pk)]


def _list_code_verdicts(environment: Environment, name: ReleaseName) -> list[Verdict]:
    """Return the verdicts on the name's commit or version, for an image that the portal knows without its commit."""
    same_code = resolve_release_name(environment, replace(name, digest="")).closest
    return _select_for_new_build(_list_verdicts(environment, same_code))


def _select_for_new_build(verdicts: Sequence[Verdict]) -> list[Verdict]:
    """Return the verdicts (rolled-back or known-bad marks) that carry over to a new image of the same code.

    If a release was rolled back to another image of the same code, then its build was at fault and not the code, so
    neither that rollback nor a known-bad mark on that release carries over.
    """
    faulty_build_ids = {verdict.deployment.release_id for verdict in verdicts if is_build_rollback(verdict)}
    selected = []
    for verdict in verdicts:
        if verdict.kind == ROLLED_BACK:
            blames_build = is_build_rollback(verdict)
        else:
            blames_build = verdict.deployment.release_id in faulty_build_ids
        if not blames_build:
            selected.append(verdict)
    return selected


def _has_similar_label(deployment: Deployment, name: ReleaseName) -> bool:
    return ReleaseIdentity.from_deployment(deployment).has_similar_label(name)


def _was_label_rolled_back(deployment: Deployment, name: ReleaseName) -> bool:
    """Return True if the deployment has `name`'s version label and was rolled back to a different or unknown one."""
    if not deployment.rolled_back_by or not _has_similar_label(deployment, name):
        return False
    return deployment.rolled_back_to is None or not _has_similar_label(deployment.rolled_back_to, name)
