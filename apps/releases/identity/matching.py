"""Decides which deployment at the hosting provider a registration describes. No I/O."""

from __future__ import annotations

import re
from collections.abc import Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta

from apps.deployments.models import Deployment
from apps.releases.identity.comparison import get_version_number
from apps.releases.identity.release_identity import ReleaseIdentity
from rollback_portal.sdk.capabilities.hosting import HostedDeployment

MAX_REGISTRATION_GAP = timedelta(minutes=30)  # between a deployment and a registration that only the time connects
ID_PREFIX_RE = re.compile(r"[a-z]+[_-]")
NUMBER_RE = re.compile(r"[0-9]+")
HEX_DIGIT_RE = re.compile(r"[0-9a-f]")
MIN_OPAQUE_ID_LENGTH = 16


@dataclass(frozen=True)
class Candidate:
    """A deployment at the provider. It has the provider's current entry, a row, or both."""

    identity: ReleaseIdentity
    aliases: tuple[str, ...]
    deployed_at: datetime | None
    hosted: HostedDeployment | None
    deployment: Deployment | None

    @property
    def is_registered(self) -> bool:
        return self.deployment is not None and not self.deployment.discovered

    @property
    def is_marked(self) -> bool:
        """Whether it was rolled back or is known bad. A registration must not inherit that on the time alone."""
        return self.deployment is not None and (bool(self.deployment.rolled_back_by) or self.deployment.good is False)

    def get_gap(self, timestamp: datetime) -> timedelta:
        """Return the distance from `timestamp` to when this candidate was deployed or went live, whichever is less."""
        served_at = self.deployment.served_at if self.deployment else None
        gaps = [abs(time - timestamp) for time in (self.deployed_at, served_at) if time]
        return min(gaps, default=timedelta.max)


def match_by_evidence(
    claim: ReleaseIdentity, claimed_at: datetime, candidates: Sequence[Candidate]
) -> Candidate | None:
    """Find the deployment that CI reported (`claim`) among the hosting provider's deployments (`candidates`).

    A matching ID decides. Otherwise, choose the best of those with the same image digest, commit, version or alias.
    """
    for candidate in candidates:
        if _is_named_by_reference(claim, candidate):
            return candidate
    if _has_provider_reference(claim, candidates):
        return None  # CI gave a provider's deployment ID, and no candidate matched it

    def rank(match: Candidate) -> tuple[bool, bool, bool, timedelta]:
        """Return a sort key that puts the best match first. The most serious drawback is compared first."""
        lacks_same_digest = not claim.has_same_digest(match.identity)
        has_other_version = _has_other_version(claim, match.identity)
        is_not_ready = match.hosted is not None and not match.hosted.ready
        return lacks_same_digest, has_other_version, is_not_ready, match.get_gap(claimed_at)

    matches = [candidate for candidate in candidates if _has_evidence(claim, candidate)]
    return min(matches, key=rank, default=None)


def match_by_time(claim: ReleaseIdentity, claimed_at: datetime, candidates: Sequence[Candidate]) -> Candidate | None:
    """Return the provider's newest deployment if timing alone suggests that it is the one CI reported (`claim`).

    This is the only way to match `v1.4.0` to an image that is just tagged `latest`.
    """
    listed_by_provider = [candidate for candidate in candidates if candidate.hosted and candidate.deployed_at]
    # `deployed_at` is never None here. The fallback is for mypy.
    latest = max(listed_by_provider, key=lambda candidate: candidate.deployed_at or claimed_at, default=None)
    if latest is None or latest.is_registered:  # CI has already reported it
        return None
    if latest.is_marked:  # as rolled back or known bad; a wrong guess would block CI's new release
        return None
    if _has_provider_reference(claim, candidates):  # the claim names a specific deployment, so do not guess
        return None
    if claim.differs_from(latest.identity) or _has_other_version(claim, latest.identity):
        return None
    return latest if latest.get_gap(claimed_at) <= MAX_REGISTRATION_GAP else None


def match_rebuild(
    claim: ReleaseIdentity,
    claimed_at: datetime,
    earlier: Candidate,
    candidates: Sequence[Candidate],
    live_reference: str,
) -> Candidate | None:
    """Detect a pipeline rerun, and return the new, live deployment that it created. Otherwise, return None.

    A rerun repeats CI's report (`claim`), so it seems to match `earlier`, the deployment from the first run.
    """
    if not earlier.is_registered:
        return None  # CI has not reported `earlier` before, so this is not a rerun
    if earlier.get_gap(claimed_at) <= MAX_REGISTRATION_GAP:
        return None  # `earlier` is recent enough to be the reported deployment itself
    if claim.has_same_digest(earlier.identity) or _is_named_by_reference(claim, earlier):
        return None  # the report identifies `earlier` exactly
    latest = match_by_time(claim, claimed_at, candidates)
    if latest is None or latest.hosted is None:
        return None
    is_live = live_reference in latest.hosted.references  # the provider's IDs for this deployment
    return latest if is_live else None


def _is_named_by_reference(claim: ReleaseIdentity, candidate: Candidate) -> bool:
    """Return True if CI's report (`claim`) has the candidate's ID (reference) or alias, and does not contradict it."""
    identity = candidate.identity
    has_real_id = claim.has_own_reference  # False if CI just reused the version or commit as the ID
    matches_id = claim.reference == identity.reference
    matches_alias = has_real_id and claim.reference in candidate.aliases
    if not matches_id and not matches_alias:
        return False

    if not candidate.is_registered:
        # The candidate's details came from the provider. CI may report a merge commit or name versions differently,
        # so reject the match only if the code and the version both differ.
        differs_in_both = claim.differs_from(identity) and _has_other_version(claim, identity)
        return not differs_in_both

    # The candidate's details came from an earlier CI report, so at least the versions must agree.
    if matches_id and has_real_id:
        return claim.has_same_version(identity)
    return claim.is_repeat_of(identity)  # weaker evidence, so compare the digest or commit as well as the version


def _has_evidence(claim: ReleaseIdentity, candidate: Candidate) -> bool:
    """Return True if what CI reported (`claim`) matches the candidate's digest, commit, version or alias."""
    identity = candidate.identity
    if claim.differs_from(identity):  # the digests or commits differ
        return False
    # If CI has reported the candidate before, both reports must have the same version.
    if candidate.is_registered and not claim.is_repeat_of(identity):
        return False
    if claim.has_same_digest(identity) or claim.has_same_commit(identity):
        return True
    # A version without a number, such as "main", is reused by many releases and so proves nothing.
    is_numbered_version = bool(NUMBER_RE.search(claim.version))
    if is_numbered_version and identity.has_version(claim.version):
        return True
    return claim.reference in candidate.aliases


def _has_provider_reference(claim: ReleaseIdentity, candidates: Sequence[Candidate]) -> bool:
    """Return True if the ID that CI reported (`claim.reference`) looks like one that the hosting provider issued."""
    if not claim.has_own_reference:  # it is empty, or only repeats the version or commit
        return False
    references: list[str] = []
    for candidate in candidates:
        if provider_entry := candidate.hosted:
            references.extend(provider_entry.references)
    if not references:  # the provider currently lists none of the candidates, so compare with the stored references
        references = [candidate.identity.reference for candidate in candidates]

    if claim.reference.isdecimal():
        # A number may just be a CI build number, so it counts only if it is next in the provider's sequence.
        numbers = [int(reference) for reference in references if reference.isdecimal()]
        return bool(numbers) and int(claim.reference) == max(numbers) + 1
    provider_formats = {_get_id_format(reference) for reference in references}
    return _get_id_format(claim.reference) in provider_formats


def _get_id_format(reference: str) -> str:
    """Return what IDs of the same format have in common, or the ID itself if its format is not recognised.

    That is the prefix (`dpl_` for `dpl_8xK2`), or for a UUID or hash, its layout (`00000000-0000-…`).
    """
    layout = HEX_DIGIT_RE.sub("0", reference)
    is_hexadecimal = all(char in "0-" for char in layout)
    if is_hexadecimal and len(reference) >= MIN_OPAQUE_ID_LENGTH:
        return layout
    prefix = ID_PREFIX_RE.match(reference)
    return prefix.group() if prefix else reference


def _has_other_version(claim: ReleaseIdentity, other: ReleaseIdentity) -> bool:
    """Return True if the versions differ and follow the same naming scheme, as `v1.4.0` and `v1.5.0` do.

    Versions with different schemes, such as `v1.4.0` and `latest`, may name the same release.
    """
    if other.has_version(claim.version):
        return False
    return _get_version_scheme(claim.base_version) == _get_version_scheme(other.base_version)


def _get_version_scheme(version: str) -> str:
    """Return what versions of one scheme have in common, such as `build-0` for `build-41`."""
    if "." in get_version_number(version):
        return "0.0"  # all dotted version numbers count as one scheme
    return NUMBER_RE.sub("0", version)
