"""Read-only deploy gate: lets a pipeline check whether a version may be deployed now."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field, replace

from django.conf import settings
from django.db.models import Q
from django.urls import reverse

from apps.accounts.permissions import FULL_VISIBILITY, ScopedText, Visibility, get_scope
from apps.approvals.models import ApprovalRequest
from apps.approvals.rules import GateApproval
from apps.core.clock import database_now
from apps.deployments.freezes import find_release_blocks, format_scope
from apps.deployments.models import Environment, FixBlock, Freeze, RunPurpose, Service
from apps.deployments.services import format_archived_reason
from apps.playbooks.library import has_rollback_playbook
from apps.readiness.checks.schema import describe_history_resets
from apps.readiness.freeze_exemptions import is_exempt
from apps.readiness.release_assessment import RollbackAssessment, assess_release
from apps.releases.gate import (
    Identification,
    Requirement,
    check_requirement,
    find_latest_match,
    find_verdicts,
    get_fix_block,
    get_fix_path,
    get_pin_block_reason,
    has_served,
    identify,
    is_build_rollback,
    is_release,
    list_blocking_rollbacks,
    list_configuration_warnings,
    list_failure_warnings,
    list_hold_warnings,
    resolve_release_name,
    was_live_before,
)
from apps.releases.identity import (
    ReleaseIdentity,
    Resolution,
    describe_ambiguity,
    has_same_code,
    list_commit_candidates,
    parse_name,
)
from apps.releases.marking import get_known_bad_reason
from apps.releases.tracking import get_active_pin
from apps.releases.verdicts import KNOWN_BAD, Verdict
from apps.rollbacks.models import Rollback
from apps.rollbacks.outcomes import BUILD_WINDOW, get_planned_effects, is_awaiting_pipeline, reverts_rolled_back_code
from apps.rollbacks.planning import as_sentence, find_planned_deployment, load_plan
from apps.rollbacks.states import RollbackState
from rollback_portal.sdk.contract import ProviderError
from rollback_portal.sdk.outcomes import sanitise_text

GateCheck = Callable[[Service, Environment, str, str], list[ScopedText]]  # the strings are the version and the commit


@dataclass(frozen=True)
class GateResult:
    """Whether a release may be deployed, with one sentence for each reason that blocks it."""

    passes: bool
    reasons: tuple[str, ...]
    warnings: tuple[str, ...] = field(default=(), compare=False)  # they block nothing
    identification: Identification | None = field(default=None, compare=False)
    requirement: Requirement | None = field(default=None, compare=False)
    rollback: RollbackAssessment | None = field(default=None, compare=False)
    fix_block: FixBlock | None = field(default=None, compare=False)  # set if it is among the reasons


def evaluate_gate(
    service: Service,
    environment: Environment,
    version: str,
    commit: str = "",
    visibility: Visibility = FULL_VISIBILITY,
    internal_visibility: Visibility | None = None,
    *,
    is_planned: bool = False,
) -> GateResult:
    """Return whether `version` may be deployed, with every blocking reason. `commit` is empty if unknown.

    `version` is a version, a commit or an image name. `visibility` limits the environments that the result may name,
    and `internal_visibility` (by default the same) limits those whose rollback readiness details it may include.
    A release that `is_planned` counts as the fix for any rollback. For any other, this may call the code host.
    """
    version = version.strip()
    commit = commit.strip()
    # Find the past deployments that `version` may refer to, and from those, which release it is.
    resolution = resolve_release_name(environment, parse_name(version, commit))
    identification = identify(resolution, environment, visibility)
    if environment.archived_at:
        return GateResult(passes=False, reasons=(format_archived_reason(environment),), identification=identification)

    reasons = []
    for check in CHECKS:
        reasons += [reason.render(visibility) for reason in check(service, environment, version, commit)]
    verdict_reasons = list_verdict_reasons(environment, resolution, visibility)  # it was rolled back or marked bad
    reasons += verdict_reasons
    fix_block = None if verdict_reasons or is_planned else get_fix_block(environment)
    fix_reason = fix_block and _check_fix_named(environment, fix_block, resolution, internal_visibility or visibility)
    if fix_reason:
        reasons.append(fix_reason)
    # The environment may require a release to be verified in another environment first.
    promotion_check = check_requirement(environment, resolution, visibility)
    if promotion_check and promotion_check.reason:
        reasons.append(promotion_check.reason)

    warnings = [identification.warning] if identification.warning else []
    warnings += _list_run_warnings(environment, version, commit, internal_visibility or visibility)
    warnings += [] if reasons else _list_other_rollbacks(environment, resolution, visibility)
    warnings += list_hold_warnings(environment, version, commit)
    warnings += list_failure_warnings(resolution, promotion_check, visibility)
    warnings += list_configuration_warnings(resolution, visibility)
    warnings += _list_history_warnings(environment, internal_visibility or visibility)

    rollback_readiness = assess_release(environment, resolution, internal_visibility or visibility)
    reasons += rollback_readiness.reasons
    warnings += rollback_readiness.warnings
    awaited = fix_block if fix_reason else None
    return GateResult(
        not reasons, tuple(reasons), tuple(warnings), identification, promotion_check, rollback_readiness, awaited
    )


def _check_fix_named(environment: Environment, block: FixBlock, resolution: Resolution, visibility: Visibility) -> str:
    """Return why a rollback blocks this release until someone names the fix, or "" if it does not."""
    name = resolution.name
    is_replaced_release = ReleaseIdentity(block.version, block.commit).matches_name(name)
    if has_code_served(environment, resolution) and not is_replaced_release:  # a restart, or another rollback
        return ""
    recent_runs = environment.rollbacks.exclude(approved_at=None).filter(compensating=False, cancel_requested=False)
    recent_runs = recent_runs.filter(Q(finished_at=None) | Q(finished_at__gt=database_now() - BUILD_WINDOW))
    for run in recent_runs.select_related("target__environment", "plan"):
        if _has_produced(run, name.text, name.commit):
            return ""
        if not run.finished_at and (_deploys_release(run, name.text, name.commit) or is_awaiting_pipeline(run)):
            return ""

    try:
        is_reverted = reverts_rolled_back_code(environment, name.commit_hash)
    except ProviderError as error:
        detail = sanitise_text(str(error)) if visibility.includes(get_scope(environment)) else ""
        note = f"The repository could not be checked for a revert. {detail}".strip()
    else:
        if is_reverted:
            return ""
        note = "" if is_reverted is None else "Its commit messages do not revert every commit that was rolled back."
    cause = f"by {block.reference}" if block.run_id else "outside the portal"
    sentences = [
        f"{block.version} was rolled back in {environment} {cause}, and no one has named the fix.",
        f"{name} may have the same fault.",
        note,
        "To deploy it anyway," if is_replaced_release else f"If it has the fix, pass --fixes {block.reference}, or",
        f"lift the block at {settings.BASE_URL}{get_fix_path(environment)}",
    ]
    return " ".join(filter(None, sentences))


def has_code_served(environment: Environment, resolution: Resolution) -> bool:
    """Return whether the release, or another build of its commit, was live in the environment before."""
    has_other_build_served = any(has_served(build, environment) for build in resolution.other_builds)
    return has_other_build_served or was_live_before(environment, resolution)


def _list_other_rollbacks(environment: Environment, resolution: Resolution, visibility: Visibility) -> list[str]:
    """Warn a production environment of the others that await a fix, because they get the same code."""
    if not environment.is_production:
        return []
    others = environment.service.environments.filter(archived_at=None).exclude(pk=environment.pk)
    warnings = [
        f"{other.fix_blocks[-1].version} was rolled back in {other.name}, and no one has named the fix there."
        if visibility.includes(get_scope(other))
        else "Another environment was rolled back, and no one has named the fix there."
        for other in others.exclude(stored_fix_blocks=[]).order_by("name")
    ]
    return list(dict.fromkeys(warnings)) if warnings and not has_code_served(environment, resolution) else []


def _list_run_warnings(environment: Environment, version: str, commit: str, visibility: Visibility) -> list[str]:
    """Warn of each approved run that has not ended, unless it is the one that deploys this release."""
    runs = environment.rollbacks.active().select_related("target__environment", "plan").order_by("number")
    warnings = []
    for run in runs:
        # For a fix, `check_forward_fix_in_progress` blocks the release instead.
        if run.purpose.deploys_fix or _deploys_release(run, version, commit):
            continue
        link = f" See {run.reference}: {settings.BASE_URL}{run.get_absolute_url()}"
        warnings.append(
            f"The {run.purpose.noun} of {environment} is queued or in progress. Deploying {parse_name(version)} now "
            f"can interfere with it.{link if visibility.includes(get_scope(run)) else ''}"
        )
    return warnings


def _list_history_warnings(environment: Environment, visibility: Visibility) -> list[str]:
    """Warn of a reset migration history. It blocks nothing, because the release's own migrations are unknown."""
    warning = describe_history_resets(environment)
    if not warning:
        return []
    if not visibility.includes(get_scope(environment)):
        warning = "The migration history was reset. Restore it before you deploy, or applied migrations run again."
    path = reverse("schema:detail", args=[environment.service.slug, environment.name])
    return [f"{warning} Unless you have just done so, run the SQL at {settings.BASE_URL}{path}"]


def check_no_freeze(service: Service, environment: Environment, version: str, commit: str) -> list[ScopedText]:
    """Block while a deployment freeze applies, unless this release is exempt because a rollback is deploying it."""
    name = parse_name(version, commit)
    blocks = list_freeze_blocks(environment)
    return [reason for freeze, reason in blocks if not is_exempt(environment, name, freeze.in_effect_since)]


def list_freeze_blocks(environment: Environment) -> list[tuple[Freeze, ScopedText]]:
    """Return each deployment freeze that applies to the environment, with its description."""
    freezes = Freeze.objects.covering(environment).filter(stops="deployments")
    freezes = freezes.select_related("service", "environment__service").order_by("pk")
    scope = get_scope(environment)
    blocks = [(freeze, ScopedText(_describe_freeze(freeze), scope)) for freeze in freezes.list_in_effect()]
    # Another environment's freeze applies too if a release here would deploy there, through a shared provider account.
    for block in find_release_blocks(environment):
        text = f"{_describe_freeze(block.freeze)} {block.reason.text}"
        blocks.append((block.freeze, replace(block.reason, text=text)))
    return blocks


def _describe_freeze(freeze: Freeze) -> str:
    schedule = freeze.schedule
    period = f"since {schedule.to_local(freeze.in_effect_since):%Y-%m-%d %H:%M} {schedule.time_zone}"
    if freeze.occurrence and freeze.occurrence.ends_at:
        period += f" (ends {schedule.format_time(freeze.occurrence.ends_at)})"
    return (
        f"Deployments for {format_scope(freeze)} have been frozen {period}: {as_sentence(freeze.reason)} "
        "The freeze can be lifted under Rollbacks → Freezes."
    )


def check_redeployment_approved(
    service: Service, environment: Environment, version: str, commit: str
) -> list[ScopedText]:
    """Block a deployment after a rollback unless it has a new approval."""
    reason = get_pin_block_reason(environment, version, commit)
    if not reason or _find_run_approval(environment, version, commit):
        return []
    return [ScopedText(reason, get_scope(environment))]


def _find_run_approval(environment: Environment, version: str, commit: str) -> ApprovalRequest | None:
    """Return the approval of a run since the rollback that counts as this release's redeployment approval."""
    pin = get_active_pin(environment)
    if pin is None:
        return None
    runs = Rollback.objects.filter(environment=environment, approved_at__gt=pin.since, cancel_requested=False)
    for run in runs.exclude(state=RollbackState.CANCELLED).select_related("plan").order_by("-approved_at"):
        spec = load_plan(run).get("new_release")
        if spec is None or spec["approval"] != GateApproval.REDEPLOYMENT:
            continue
        deployment = find_planned_deployment(run, spec)
        if (deployment and is_release(deployment, version, commit)) or _has_produced(run, version, commit):
            return run.approval_request
    return None


def _has_produced(run: Rollback, version: str, commit: str) -> bool:
    """Return whether one of the run's steps merged or built the release's commit."""
    baselines = [step.baseline for step in run.steps.all()]
    commits = [baseline.get("merge_commit", "") for baseline in baselines]
    commits += [baseline["build"]["commit"] for baseline in baselines if "build" in baseline]
    commit = commit or parse_name(version).commit_hash
    return any(ReleaseIdentity(commit=own_commit).has_recorded_commit(commit) for own_commit in commits)


def check_commit_unambiguous(service: Service, environment: Environment, version: str, commit: str) -> list[ScopedText]:
    """Block an abbreviated commit hash that matches several releases."""
    prefix = parse_name(version, commit).possible_commit_hash
    candidates = list_commit_candidates(service.pk, prefix)  # empty unless the prefix is ambiguous
    if not candidates:
        return []
    return [ScopedText(f"{describe_ambiguity(prefix, candidates)} Pass the full commit hash.", get_scope(service))]


def list_verdict_reasons(
    environment: Environment, resolution: Resolution, visibility: Visibility, *, counts_run_approval: bool = True
) -> list[str]:
    """Return a blocking reason if the release was rolled back, and another if it is marked as known bad.

    Each such event is a verdict. Its details are redacted if the viewer cannot see the environment where it happened.
    """
    name = resolution.name
    verdicts = [verdict.redact(visibility) for verdict in find_verdicts(environment, resolution)]
    verdicts.sort(key=lambda verdict: (verdict.is_redacted, verdict.is_skipped))  # the first is described

    reasons = []
    # A past rollback may no longer block the release, for example if its redeployment has been approved.
    run_approval = _find_run_approval(environment, name.text, name.commit) if verdicts and counts_run_approval else None
    if rollbacks := list_blocking_rollbacks(environment, name.text, name.commit, verdicts, run_approval):
        description = _describe_verdicts(resolution, rollbacks, environment)
        reasons.append(f"{description}. {_get_advice(resolution, rollbacks)}")

    known_bad = [verdict for verdict in verdicts if verdict.kind == KNOWN_BAD]
    if known_bad:
        first_verdict = known_bad[0]
        explanation = "" if first_verdict.is_redacted else get_known_bad_reason(first_verdict.deployment)
        quote = f" (“{explanation}”)" if explanation else ""
        description = _describe_verdicts(resolution, known_bad, environment)
        reasons.append(f"{description}{quote}. {_get_advice(resolution, known_bad)}")
    return reasons


def _get_advice(resolution: Resolution, verdicts: Sequence[Verdict]) -> str:
    """Return advice for a blocked release, suggesting a digest or commit if the requested name is ambiguous."""
    name = resolution.name
    marked = "that release" if _is_only_similar(resolution, verdicts[0]) else name
    advice = f"Release the fix as a new version, or mark {marked} as known good again with a reason."
    digests = {ReleaseIdentity.load(deployment).digest for deployment in resolution.candidates}
    digests.discard("")  # from deployments without an image digest
    names_exact_image = name.digest or resolution.is_one_image
    if names_exact_image:
        return advice
    # A rollback between two builds of the same code also shows that several images exist.
    may_mean_several_images = len(digests) > 1 or any(is_build_rollback(verdict) for verdict in verdicts)
    if may_mean_several_images:
        return f"{advice} {name} may mean more than one image. Pass the image digest to say which one you deploy."
    may_be_moved_tag = not name.commit and not resolution.matches  # such as "latest", which has no certain match
    if may_be_moved_tag and all(deployment.commit for deployment in resolution.similar):
        return f"{advice} If {name} now stands for other code, pass the commit to the deploy gate."
    return advice


def _describe_verdicts(resolution: Resolution, verdicts: Sequence[Verdict], environment: Environment) -> str:
    """Say that the release was rolled back or marked bad (the first verdict), and in which other environments too."""
    first = verdicts[0]
    alike = [verdict for verdict in verdicts if verdict.is_skipped == first.is_skipped]
    visible_environments = {verdict.environment.name for verdict in alike if not verdict.is_redacted}
    other_environments = sorted(visible_environments - {first.environment.name})
    description = f"{_describe_subject(resolution, first)} was {first.describe(environment.pk)}"
    if other_environments:
        description += f", and in {', '.join(other_environments)}"
    return description


def _describe_subject(resolution: Resolution, verdict: Verdict) -> str:
    """Return the subject of a sentence such as "abc123, deployed as v2, was rolled back".

    It links the requested release (`name`) to the deployment that was rolled back or marked bad. That deployment's
    version is omitted if the viewer cannot see its environment (`is_redacted`).
    """
    name, deployment = resolution.name, verdict.deployment
    is_other_image = name.digest and not ReleaseIdentity.load(deployment).has_digest_of(name)
    if is_other_image and not _is_only_similar(resolution, verdict):
        release = "a release" if verdict.is_redacted else deployment.version
        return f"{name} has the same code as {release}, which"
    if _is_only_similar(resolution, verdict):
        release = "a release that" if verdict.is_redacted else f"{deployment.version}, which"
        return f"{name} may be another name for {release}"
    if verdict.is_redacted or name.has_same_label(parse_name(deployment.version)):
        return str(name)
    return f"{name}, deployed as {deployment.version},"


def _is_only_similar(resolution: Resolution, verdict: Verdict) -> bool:
    """Return True if only a similar name links the requested release to the one that has the verdict."""
    if ReleaseIdentity.from_deployment(verdict.deployment).has_same_label_or_commit(resolution.name):
        return False
    return not any(
        has_same_code(verdict.deployment, match) for match in (*resolution.matches, *resolution.other_builds)
    )


def check_rollback_plan(service: Service, environment: Environment, version: str, commit: str) -> list[ScopedText]:
    """Block a release that has no rollback plan."""
    deployment = find_latest_match(environment.deployments.all(), version, commit, accept_similar=False)
    if has_rollback_playbook(environment, deployment):
        return []
    reason = (
        f"{version} of {service.name} has no rollback plan. Specify a published playbook when registering the "
        f"deployment, or publish a playbook that applies to {environment.name}."
    )
    return [ScopedText(reason, get_scope(environment))]


def check_migrations_reversible(
    service: Service, environment: Environment, version: str, commit: str
) -> list[ScopedText]:
    """Block a release with a destructive migration that can be neither reversed nor compensated.

    Migrations are declared when the release is registered.
    """
    deployment = find_latest_match(service.deployments.all(), version, commit, accept_similar=True)
    if deployment is None:
        return []
    irreversible = [migration for migration in deployment.migrations if _is_irreversible(migration)]
    problem = f"in {version} is irreversible. Register the release again, with compensating steps in “down”."
    scope = get_scope(deployment)  # it may have been registered in another environment
    return [
        ScopedText(f"Migration {migration['id']} {problem}", scope, redacted_text=f"A migration {problem}")
        for migration in irreversible
    ]


def _is_irreversible(migration: Mapping[str, object]) -> bool:
    can_undo = migration.get("reversible") or str(migration.get("down") or "").strip()
    return migration.get("kind") == "destructive" and not can_undo


def check_forward_fix_in_progress(
    service: Service, environment: Environment, version: str, commit: str
) -> list[ScopedText]:
    """Block other releases while a forward fix is being deployed and monitored."""
    runs = Rollback.objects.active().with_purpose(RunPurpose.DEPLOY_FIX).filter(environment=environment)
    runs = runs.select_related("revision__playbook", "target__environment", "plan", "organisation").order_by("pk")
    run = next((run for run in runs if not _deploys_release(run, version, commit)), None)
    if run is None or run.approved_at is None:  # an active run is always approved; the second test narrows the type
        return []
    reason = (
        f"{run.reference} has been deploying a fix to {environment} since {run.approved_at:%Y-%m-%d %H:%M} "
        f"UTC ({run.revision.playbook.name}). Other releases are blocked until the run ends."
    )
    return [ScopedText(reason, get_scope(environment))]


def _deploys_release(run: Rollback, version: str, commit: str) -> bool:
    """Return whether the run produced this commit or switches to this release. A hotfix's target is a stand-in."""
    if _has_produced(run, version, commit):
        return True
    has_target = run.target_id != run.previous_id or get_planned_effects(run).release is not None
    return has_target and is_release(run.target, version, commit)


CHECKS: tuple[GateCheck, ...] = (
    check_no_freeze, check_commit_unambiguous, check_redeployment_approved, check_rollback_plan,
    check_migrations_reversible, check_forward_fix_in_progress,
)  # fmt: skip
