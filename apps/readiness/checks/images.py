"""Reports whether the target's container images are in their registries. `build_context` has looked them up."""

from __future__ import annotations

from collections.abc import Iterator

from django.urls import reverse

from apps.deployments.models import Deployment, ImageReport, ImageState
from apps.providers.models import Connection
from apps.readiness.checks.connection_problems import build_connection_result
from apps.readiness.context import CheckContext
from apps.readiness.fixes import Fix, FixAction
from apps.readiness.results import NO_TARGET_CODE, CheckName, CheckResult, ReadinessState
from apps.releases.targets import Target
from rollback_portal.sdk.shared import ecr
from rollback_portal.text import format_count

RESTORE_INSTRUCTION = "Push the image again, and change the registry's retention policy to keep deployed images."
INSTRUCTION_BY_RISK = {
    ImageState.MISSING_BUT_RUNNING: RESTORE_INSTRUCTION,
    ImageState.INCOMPLETE: "Push the image again, and stop clean-up jobs from deleting untagged platform manifests.",
    ImageState.TAG_MOVED: "Point the tag to the deployed image again, and give each build its own tag.",
}


def run(context: CheckContext) -> Iterator[CheckResult]:
    """Check that the container images needed for a rollback are still in their registries."""
    if context.keeps_release or context.host_report is None:  # only a hosting provider lists the images
        return
    if target_without_image := _find_target_without_image(context):
        yield _build_missing_result(context, target_without_image)
    if context.target:  # the release that a rollback would select now
        target_report = context.target.image_report
        if target_report:
            yield _build_target_result(context, context.target, target_report)
    yield from _check_live_images(context)


def _check_live_images(context: CheckContext) -> Iterator[CheckResult]:
    """Warn if the live release has lost images, because it becomes the rollback target after the next release."""
    live = next((target.deployment for target in context.targets if target.is_live), None)
    if live is None or live == context.target:  # the current rollback target is checked separately
        return
    live_report = live.image_report
    if live_report and live_report.state in (ImageState.MISSING_BUT_RUNNING, ImageState.INCOMPLETE):
        yield _build_risk_result(context, f"{live} is live, and is the next release's rollback target.", live_report)


def _find_target_without_image(context: CheckContext) -> Target | None:
    """Return the newest rollback candidate that was passed over only because one of its images is missing."""
    for candidate in context.targets:  # newest first
        if candidate.deployment == context.target:
            break  # the remaining candidates are older than the selected target
        if candidate.is_eligible_if_available and candidate.availability.is_image_missing:
            return candidate
    return None


def _build_missing_result(context: CheckContext, skipped: Target) -> CheckResult:
    """Report a release that cannot be restored because one of its images is missing."""
    message = f"{skipped.deployment} cannot be restored. {skipped.usable_reason}"
    fix = Fix(RESTORE_INSTRUCTION, context.service_url, FixAction.CHECK_AGAIN)
    environment_id = context.environment.pk
    # Notifications are deduplicated by cause, so reuse the causes that the rollback target check reports.
    if context.target is None:  # there is no other release to roll back to
        is_expected = any(result.is_expected for result in context.earlier_results)
        return CheckResult(
            CheckName.IMAGES,
            ReadinessState.NOT_READY,
            message,
            f"{NO_TARGET_CODE}:{environment_id}",
            fix,
            is_expected=is_expected,
        )
    return CheckResult(CheckName.IMAGES, ReadinessState.AT_RISK, message, f"target_gone:{environment_id}", fix)


def _build_target_result(context: CheckContext, target: Deployment, report: ImageReport) -> CheckResult:
    """Report whether the rollback target's images are in their registry, are at risk or could not be checked."""
    if report.state == ImageState.PRESENT:
        count = len(target.images)
        if count == 1:
            message = f"The image of {target} is in its registry."
        else:
            message = f"All {count} images of {target} are in their registry."
        return CheckResult(CheckName.IMAGES, ReadinessState.READY, message, value=format_count(count, "image"))
    introduction = f"The target is {target}."
    if report.state in INSTRUCTION_BY_RISK:
        return _build_risk_result(context, introduction, report)
    return _build_unknown_result(context, f"{introduction} {report.summary} {report.detail}".strip(), report)


def _build_risk_result(context: CheckContext, introduction: str, report: ImageReport) -> CheckResult:
    cause = f"image_{report.state}:{context.environment.pk}"
    fix = Fix(INSTRUCTION_BY_RISK[report.state], context.service_url, FixAction.CHECK_AGAIN)
    return CheckResult(CheckName.IMAGES, ReadinessState.AT_RISK, f"{introduction} {report.summary}", cause, fix)


def _build_unknown_result(context: CheckContext, message: str, report: ImageReport) -> CheckResult:
    """Report images that could not be checked, with a fix for the most likely cause."""
    if report.connection_id:
        connections = Connection.objects.active_in(context.environment.organisation_id)
        connection = connections.filter(pk=report.connection_id).first()
        if connection:
            return build_connection_result(CheckName.IMAGES, ReadinessState.UNKNOWN, message, connection)
    if not report.registry:  # no registry could be derived from the image name
        cause = f"image_unchecked:{context.environment.pk}"
        fix = Fix(
            "Check the image names at the hosting provider, and check again.",
            context.service_url,
            FixAction.CHECK_AGAIN,
        )
        return CheckResult(CheckName.IMAGES, ReadinessState.UNKNOWN, message, cause, fix)
    provider_slug = "aws_ecr" if ecr.REGISTRY_RE.fullmatch(report.registry) else "oci_registry"
    fix = Fix(
        f"Add a connection for {report.registry} with pull access. For a private network, select a runner.",
        reverse("providers:create_connection", args=[provider_slug]),
        FixAction.ADD_CONNECTION,
    )
    return CheckResult(CheckName.IMAGES, ReadinessState.UNKNOWN, message, f"registry:{report.registry}", fix)
