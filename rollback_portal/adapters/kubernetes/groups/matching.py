"""Find the revision of each group member that belongs to a release.

A release is a revision of the primary workload. Revision numbers are unrelated between workloads, so members are
matched by image and version. Creation times only decide between revisions with the same version.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass

from rollback_portal.adapters.kubernetes.groups.members import Member, get_creation_time, get_repository
from rollback_portal.adapters.kubernetes.workloads.revisions import Revision


@dataclass(frozen=True)
class RevisionMatch:
    """A member's revision for a release. Without one, the member stays as it is, unless there is a `refusal`."""

    revision: Revision | None = None
    warning: str = ""
    refusal: str = ""


def match_revision(primary: Member, release: Revision, member: Member) -> RevisionMatch:
    """Return the revision that a workload (`member`) had during `release`, a revision of the group's primary workload.

    A match without a revision leaves the workload as it is, unless it has a refusal. Raises ProviderError.
    """
    if member is primary:
        return RevisionMatch(release)
    candidates = [revision for revision in member.history if is_same_release(primary, release, member, revision)]
    if len(candidates) == 1:
        return RevisionMatch(candidates[0])
    if candidates:
        return _choose_candidate(primary, release, member, candidates)
    return _match_missing_revision(primary, release, member)


def _match_missing_revision(primary: Member, release: Revision, member: Member) -> RevisionMatch:
    """Decide how to roll back a workload (`member`) that has no revision for the primary workload's `release`."""
    label = describe_release(primary, release)
    is_versioned_separately = not follows_primary(primary, member)  # like a cache or a database
    if is_versioned_separately:
        if not _has_changed_since(primary, release, member):
            return RevisionMatch()  # leave it as it is
        warning = (
            f"{member} has no revision for {label}: its versions are unrelated to those of {primary}. It may have "
            "changed since that release, and is not restored."
        )
        return RevisionMatch(warning=warning)

    if earlier := _find_earlier_revision(primary, release, member):
        warning = (
            f"{member} has no revision for {label}. The plan uses {member.get_image(earlier)}, from the last release "
            "that changed it before that one."
        )
        return RevisionMatch(earlier, warning)

    problem = f"{member} has no revision for {label}: it was added later, or the revision was pruned."
    if not member.workload.replicas:
        return RevisionMatch(warning=f"{problem} It is scaled to 0, and is not restored.")
    return RevisionMatch(
        refusal=f"{problem} It would keep running {member.get_image()}. Choose another release, set its image with "
        "kubectl, scale it to 0, or remove it from the connection."
    )


def is_same_release(primary: Member, release: Revision, member: Member, revision: Revision | None = None) -> bool:
    """Return True if a workload's `revision` (by default, its current spec) belongs to the primary's `release`.

    Compares digests if both have one for the same repository, else versions, else image names.
    """
    image = primary.get_image(release)
    member_image = member.get_image(revision)
    both_have_digests = "@" in image and "@" in member_image
    if both_have_digests and get_repository(image) == get_repository(member_image):
        _, _, digest = image.partition("@")
        _, _, member_digest = member_image.partition("@")
        return digest == member_digest

    version = _get_shared_version(primary, release)
    member_version = _get_shared_version(member, revision)
    if version and member_version:
        return version == member_version
    return image == member_image


def find_release(primary: Member, member: Member, revision: Revision | None = None) -> Revision | None:
    """Return the primary workload's latest revision that matches a member's `revision` (by default, its spec)."""
    return next(
        (release for release in reversed(primary.history) if is_same_release(primary, release, member, revision)), None
    )


def follows_primary(primary: Member, member: Member) -> bool:
    """Return True if a workload (`member`) is released with its group's primary one, unlike a cache or a database."""
    both_or_neither_have_version = bool(member.get_version()) == bool(primary.get_version())
    if shares_repository(primary, member) and both_or_neither_have_version:
        return True
    if find_release(primary, member):  # its current image matches a release of the primary workload
        return True
    # Otherwise, one of its earlier images must have matched.
    return any(find_release(primary, member, revision) for revision in member.history)


def shares_repository(primary: Member, member: Member) -> bool:
    return get_repository(member.get_image()) == get_repository(primary.get_image())


def describe_release(primary: Member, release: Revision) -> str:
    return primary.get_version(release) or f"revision {release.reference} of {primary}"


def _get_shared_version(member: Member, revision: Revision | None) -> str:
    """Return a version without “v” and without words of the workload's name, such as 1.2 for “worker-v1.2”."""
    own_words = {word for word in member.workload.ref.name.split("-") if word.isalpha()}
    version_words = member.get_version(revision).split("-")
    shared_words = [word for word in version_words if word not in own_words]
    return "-".join(shared_words).removeprefix("v")


def _choose_candidate(
    primary: Member, release: Revision, member: Member, candidates: Sequence[Revision]
) -> RevisionMatch:
    """Choose among a workload's revisions that all have the release's version, and warn that this is a guess."""
    primary_candidates = [other for other in primary.history if is_same_release(primary, release, primary, other)]
    next_release = _get_successor(primary, release)
    with_ready_pods = [revision for revision in candidates if revision.ready]
    # Equal numbers of revisions with this version suggest that the two workloads were always deployed together.
    were_deployed_together = len(primary_candidates) == len(candidates)
    if were_deployed_together:
        choice = candidates[primary_candidates.index(release)]
        reason = f"by order of deployment alongside {primary}"
    elif release is primary.current and with_ready_pods:  # the release is live, so keep what is running now
        choice = with_ready_pods[0]
        reason = "which is serving"
    elif earlier := _list_created_before(candidates, next_release):
        choice = earlier[-1]
        reason = "the last one before the next release"
    else:
        choice = candidates[0]
        reason = "the first"

    references = ", ".join(revision.reference for revision in candidates)
    warning = (
        f"The match for {member} is ambiguous: revisions {references} all belong to "
        f"{describe_release(primary, release)} but have different pod templates. The plan uses revision "
        f"{choice.reference}, {reason}. Compare them with kubectl rollout history."
    )
    return RevisionMatch(choice, warning)


def _list_created_before(revisions: Sequence[Revision], cutoff: Revision | None) -> Sequence[Revision]:
    if cutoff is None:
        return revisions
    return [revision for revision in revisions if get_creation_time(revision) < get_creation_time(cutoff)]


def _find_earlier_revision(primary: Member, release: Revision, member: Member) -> Revision | None:
    """Return the revision that a workload (`member`) kept through `release`, from an earlier one. None if uncertain."""
    earlier_releases = primary.history[: primary.history.index(release)]
    earlier = [revision for revision in member.history if find_release(primary, member, revision) in earlier_releases]
    if not earlier:
        return None
    candidate = earlier[-1]
    # Each rollout takes the next number, so a revision that was redeployed has several. A gap means that Kubernetes
    # pruned a revision, which may have been the one for `release`.
    retained_numbers = {number for revision in member.history for number in revision.numbers}
    numbers_since_candidate = range(min(candidate.numbers), max(retained_numbers))
    has_gap = any(number not in retained_numbers for number in numbers_since_candidate)
    return None if has_gap else candidate


def _has_changed_since(primary: Member, release: Revision, member: Member) -> bool:
    """Return True if a workload (`member`) was updated after the primary workload's `release`, or may have been."""
    if member.current is None:  # its latest change has no revision yet
        return True
    changed_at = get_creation_time(member.current)
    next_release = _get_successor(primary, release)
    # Two quick releases can have the same timestamp. A change at that time may belong to the second, so it counts.
    changed_with_next_release = next_release is not None and changed_at >= get_creation_time(next_release)
    is_later = changed_at > get_creation_time(release) or changed_with_next_release
    latest_revision_number = max(member.current.numbers)
    was_ever_updated = latest_revision_number > 1  # revision 1 is the workload's creation
    return is_later and was_ever_updated


def _get_successor(primary: Member, release: Revision) -> Revision | None:
    next_index = primary.history.index(release) + 1
    return primary.history[next_index] if next_index < len(primary.history) else None
