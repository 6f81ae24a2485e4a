"""Report the releases of a workload group. A release is live only once every member that follows it runs it."""

from __future__ import annotations

import hashlib
from collections.abc import Sequence
from dataclasses import dataclass, replace

from rollback_portal.adapters.kubernetes.gitops import lookup
from rollback_portal.adapters.kubernetes.groups import cron_jobs
from rollback_portal.adapters.kubernetes.groups import matching as group_matching
from rollback_portal.adapters.kubernetes.groups import members as group_members
from rollback_portal.adapters.kubernetes.groups.members import Member
from rollback_portal.adapters.kubernetes.workloads import images, processes, releases, revisions
from rollback_portal.adapters.kubernetes.workloads.revisions import Revision
from rollback_portal.sdk.capabilities.hosting import HostedDeployment, HostedDeployments, LiveRelease, ProductionPin
from rollback_portal.sdk.contract import ConnectionConfig


@dataclass(frozen=True)
class Deviation:
    """A member that does not run the primary's release. `release` is the other release that it runs, if any."""

    member: Member
    description: str
    release: Revision | None = None
    is_progressing: bool = False


def deployments(access: ConnectionConfig) -> HostedDeployments:
    """List the group's releases, latest first. Raises ProviderError."""
    return HostedDeployments(live(access).deployments, is_complete=True)


def live(access: ConnectionConfig) -> LiveRelease:
    """Return the live release of a group of workloads: that of its first (primary) one. Raises ProviderError.

    If another workload runs a different version, the release is reported as an unfinished rollout, unless that is
    because the workload crashes on this release.
    """
    primary, *others = group_members.fetch_members(access)
    report = releases.live(primary.access)
    release_history = tuple(_add_member_images(hosted, primary, others) for hosted in report.deployments)
    report = replace(report, deployments=release_history)
    expected_reference = report.moving_to or report.reference  # the release being rolled out, or else the live one
    expected_release = _find_by_reference(primary, expected_reference)
    if expected_release is None or not others:
        return report
    expected_digest = next(
        (hosted.image_digest for hosted in release_history if hosted.reference == expected_release.reference), ""
    )
    deviations = []
    for member in others:
        if deviation := _find_deviation(primary, expected_release, expected_digest, member):
            deviations.append(deviation)
    if report.moving_to:
        is_mixed = bool(deviations)
    else:
        is_mixed = not all(_is_caused_by_crash(primary, expected_release, deviation) for deviation in deviations)
    if is_mixed:
        return _report_mixed_versions(report, primary, expected_release, deviations)

    report = _add_member_processes(report, primary, others)
    if deviations:
        return replace(report, problem=" ".join(f"{deviation.description}." for deviation in deviations))
    names = ", ".join(str(member) for member in others)
    return replace(report, source=f"{report.source}, with no version mismatch in {names}")


def _is_caused_by_crash(primary: Member, release: Revision, deviation: Deviation) -> bool:
    """Return True if a member is set to `release`, but keeps an earlier release's pods because the new ones crash.

    That rollout never finishes. The primary serves the release nevertheless, so it must be observed as live.
    """
    member = deviation.member
    if deviation.release is None or not group_matching.is_same_release(primary, release, member):
        return False
    return bool(processes.list_unstable(revisions.filter_pods(member.pods, member.current)))


def _add_member_processes(report: LiveRelease, primary: Member, others: Sequence[Member]) -> LiveRelease:
    """Add the processes and failed starts of the members that follow the primary, once its rollout has finished."""
    if report.processes is None or report.moving_to:
        return report
    followers = [
        member for member in others if not member.is_cron_job and group_matching.follows_primary(primary, member)
    ]
    member_processes = [
        process
        for member in followers
        for process in processes.list_unstable(revisions.filter_pods(member.pods, member.current))
    ]
    problems = [
        report.problem,
        *(releases.describe_failed_start(member.access, member.workload) for member in followers),
    ]
    return replace(
        report,
        processes=(*report.processes, *member_processes),
        problem=" ".join(filter(None, problems)),
        has_workers=any(processes.is_worker(member.workload) for member in followers),
    )


def _report_mixed_versions(
    report: LiveRelease, primary: Member, desired: Revision, deviations: Sequence[Deviation]
) -> LiveRelease:
    """Change the primary workload's report to an unfinished rollout, because other workloads do not run `desired`."""
    details = "; ".join(deviation.description for deviation in deviations)
    source = f"mixed versions: {primary} is set to {primary.get_image(desired)}; {details}"
    if report.moving_to:  # it already reports a rollout, so only update the explanation
        return replace(report, source=source)

    is_progressing = all(deviation.is_progressing for deviation in deviations)
    stuck_reason = "" if is_progressing else f"The workloads have {source}."
    lagging_release = next((deviation.release for deviation in deviations if deviation.release), None)
    if lagging_release:  # report a rollout from that release to the primary's
        return replace(
            report,
            reference=lagging_release.reference,
            moving_to=desired.reference,
            source=source,
            stuck_reason=stuck_reason,
            processes=None,  # they belong to `desired`
        )

    # The other workloads match none of the primary's releases, so report a rollout to a placeholder for their state.
    placeholder = _build_incomplete_release(primary, desired, deviations)
    return replace(
        report,
        moving_to=placeholder.reference,
        source=source,
        stuck_reason=stuck_reason,
        deployments=(placeholder, *report.deployments),
    )


def pinned(access: ConnectionConfig) -> ProductionPin | None:
    """Return what keeps new releases from going live: suspended GitOps or a paused rollout. Raises ProviderError."""
    members = group_members.fetch_members(access)
    workloads = [member.workload for member in members]
    primary = members[0]
    reference = primary.current.reference if primary.current else ""
    controllers = lookup.find_controllers(access, workloads, include_parents=False)
    if gitops_suspension := controllers.build_pin(reference):
        return gitops_suspension
    paused_names = ", ".join(str(workload.ref) for workload in workloads if workload.paused)
    if not paused_names:
        return None
    return ProductionPin(reference, since=None, reason=f"The rollout of {paused_names} is paused.")


def _add_member_images(hosted: HostedDeployment, primary: Member, others: Sequence[Member]) -> HostedDeployment:
    """Add the images that the group's other workloads ran in this release. CronJobs are skipped: they lack history."""
    release = _find_by_reference(primary, hosted.reference)
    if release is None:
        return hosted
    images_by_name = {image.name: image for image in hosted.images}
    for member in others:
        if member.is_cron_job:
            continue
        revision = group_matching.match_revision(primary, release, member).revision
        if revision is None:
            continue
        # The two empty arguments identify the release's main image, which only the primary workload has.
        for image in images.list_pulled_images([revision.template], main_image="", current_image=""):
            keeps_its_pods = revision is member.current  # so a rollback would not pull the image again
            may_be_cached = image.may_be_cached or keeps_its_pods
            images_by_name.setdefault(image.name, replace(image, may_be_cached=may_be_cached))
    return replace(hosted, images=tuple(images_by_name.values()))


def _find_deviation(primary: Member, release: Revision, expected_digest: str, member: Member) -> Deviation | None:
    """Return how `member` differs from the primary workload's `release`, or None if it runs what is expected."""
    if not member.workload.replicas:  # scaled to zero, so it runs nothing
        return None
    is_released_with_primary = group_matching.follows_primary(primary, member)  # unlike a cache or a database
    rollout_deviation = _find_rollout_deviation(
        primary, release, member, is_released_with_primary=is_released_with_primary
    )
    if rollout_deviation:
        return rollout_deviation
    if group_matching.is_same_release(primary, release, member):
        # One tag can point to different builds, so also compare digests if both workloads use the same image.
        has_same_image = member.get_image() == primary.get_image(release)
        return _find_digest_deviation(member, expected_digest) if has_same_image else None
    if not is_released_with_primary or _is_left_behind_on_purpose(primary, release, member):
        return None
    description = f"{member} is set to {member.get_image()}"
    member_release = group_matching.find_release(primary, member)
    return Deviation(member, description, member_release)


def _find_rollout_deviation(
    primary: Member, release: Revision, member: Member, *, is_released_with_primary: bool
) -> Deviation | None:
    """Detect a workload (`member`) that is mid-rollout: its pods still run a different revision from its spec."""
    if member.is_cron_job:
        return None
    report = releases.live_revision(member.access, member.workload, member.history)
    running_revision = _find_by_reference(member, report.reference)
    if not running_revision or running_revision is member.current:
        return None

    description = f"{member} is moving from {member.get_image(running_revision)} to {member.get_image()}"
    if report.stuck_reason:
        description += f" ({report.stuck_reason.rstrip('.')})"

    # If the pods are not on the primary workload's `release`, find which of its releases they are on.
    running_release = None
    if is_released_with_primary and not group_matching.is_same_release(primary, release, member, running_revision):
        running_release = group_matching.find_release(primary, member, running_revision)
    return Deviation(member, description, running_release, is_progressing=not report.stuck_reason)


def _find_digest_deviation(member: Member, digest: str) -> Deviation | None:
    """Detect a workload that has the expected image tag, but whose ready pods run another digest than `digest`."""
    if not digest or member.is_cron_job:
        return None
    running: set[str] = set()
    for pod in member.pods:
        if revisions.is_ready(pod):
            running.update(images.list_pod_digests(pod, member.get_image()))
    unexpected = sorted(pod_digest for pod_digest in running if pod_digest and pod_digest != digest)
    if unexpected:
        has_updated_pod = digest in running
        return Deviation(member, f"{member} runs {unexpected[0]} instead of {digest}", is_progressing=has_updated_pod)
    return None


def _is_left_behind_on_purpose(primary: Member, release: Revision, member: Member) -> bool:
    """Return True if it is normal for `member` to run an older version than the primary workload's `release`."""
    member_release = group_matching.find_release(primary, member)
    if member_release is None:  # a CronJob has no history to judge by, so accept any version that is not newer
        return member.is_cron_job and not cron_jobs.is_higher_version(member.get_image(), primary.get_image(release))
    oldest_first = primary.history
    is_ahead_of_primary = oldest_first.index(member_release) > oldest_first.index(release)
    if is_ahead_of_primary:
        return False
    if group_matching.shares_repository(primary, member):  # images in one repository are always built together
        return False
    # If this workload has skipped a release before, assume that its pipeline deploys only the images that changed.
    return _has_skipped_release(primary, member)


def _has_skipped_release(primary: Member, member: Member) -> bool:
    """Return True if `member` missed one of the primary workload's releases, other than the latest one.

    Releases from before their first shared version do not count.
    """
    member_versions = set()
    for revision in (None, *member.history):  # for None, `find_release` uses the member's current spec
        if release := group_matching.find_release(primary, member, revision):
            member_versions.add(primary.get_version(release))
    versions_oldest_first = [primary.get_version(revision) for revision in primary.history]
    primary_versions = list(dict.fromkeys(versions_oldest_first))
    first_shared_index = min(primary_versions.index(version) for version in member_versions)
    past_versions = primary_versions[first_shared_index:-1]  # the latest may simply not have reached it
    return any(version not in member_versions for version in past_versions)


def _build_incomplete_release(primary: Member, release: Revision, deviations: Sequence[Deviation]) -> HostedDeployment:
    """Build a placeholder release for a change that reached other workloads but not the primary one.

    Releases are the primary's revisions, so without it there would be no release to roll back from.
    """
    members = [deviation.member for deviation in deviations]
    # The same state of the workloads must always give the same ID.
    identifiers = [release.get_immutable_id(primary.workload)]
    identifiers += [f"{member.workload.uid}:{member.fingerprint}" for member in members]
    state_hash = hashlib.sha256(" ".join(identifiers).encode()).hexdigest()[:16]
    member_names = ", ".join(member.workload.ref.name for member in members)
    version = members[0].get_version() or group_matching.describe_release(primary, release)
    return HostedDeployment(
        reference=f"{release.reference}+{state_hash[:8]}",
        created_at=None,
        ready=True,
        served_production=None,  # unknown
        message="; ".join(deviation.description for deviation in deviations),
        is_candidate=False,  # never a rollback target
        version=f"{version} ({member_names} only)",
        immutable_id=f"incomplete:{state_hash}",
    )


def _find_by_reference(member: Member, reference: str) -> Revision | None:
    return next((revision for revision in member.history if revision.reference == reference), None)
