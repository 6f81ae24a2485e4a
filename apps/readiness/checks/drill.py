"""When the default playbook last succeeded in the service, and whose write access that proves.

Other environments are never named, because a reader may not be allowed to see them.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from datetime import datetime

from django.db.models import QuerySet
from django.urls import reverse

from apps.deployments.models import NOTIFICATION_ROLES, ROLES, Environment
from apps.drills.models import Drill, Outcome
from apps.drills.states import DrillState
from apps.playbooks.definition import ActionStep, Definition
from apps.readiness.context import CheckContext
from apps.readiness.fixes import Fix, FixAction
from apps.readiness.results import CheckName, CheckResult, ReadinessState
from apps.rollbacks.models import Rollback
from apps.rollbacks.planning import load_plan
from apps.rollbacks.states import APPLIED_STATES, RollbackState
from rollback_portal.text import join_names


@dataclass(frozen=True)
class Proof:
    """A successful run. `roles` are those whose present connection and credentials made one of its changes."""

    run: Rollback
    finished_at: datetime
    is_local: bool
    roles: frozenset[str]


def run(context: CheckContext) -> Iterator[CheckResult]:
    """Report when the playbook last succeeded, and which of its connections have not yet been used to make a change.

    The result is at risk only after a failed drill, not because the playbook has never run.
    """
    if context.definition is None:
        return
    environment = context.environment
    slug = context.definition.slug
    proofs = _list_proofs(environment, slug)  # the latest successful runs
    if failed_drill := _find_failed_drill(environment, slug, proofs):
        yield _report_failure(failed_drill, environment, slug)
        return

    sentences = [_describe_proof(proof) for proof in proofs]
    if not proofs:
        sentences.append("No rollback or drill has succeeded with this playbook.")

    # A role is what the environment uses a connection for, such as "hosting".
    proven_roles = {role for proof in proofs for role in proof.roles}
    unproven_roles = _get_writing_roles(context.definition, environment) - proven_roles
    fix = None
    if unproven_roles:
        sentences.append(f"Write access is unproven for {_format_roles(unproven_roles)}.")
        # Drills cannot run in production, so suggest one for production only if the playbook has never succeeded.
        could_drill_help = not environment.is_production or not proofs
        if could_drill_help:
            fix = _build_drill_fix("Run a drill outside production.", slug)
    value = "Never"
    if proofs:
        date = f"{proofs[0].finished_at:%-d %b %Y}"
        value = date if proofs[0].is_local else f"{date}, elsewhere"
    message = " ".join(sentences)
    yield CheckResult(CheckName.DRILL, ReadinessState.READY, message, fix=fix, value=value, lacks_evidence=not proofs)


def _list_proofs(environment: Environment, slug: str) -> list[Proof]:
    """Return the playbook's latest successful run here, then its latest elsewhere in the service if that is newer."""
    successes = Rollback.objects.filter(
        service=environment.service_id, revision__playbook__slug=slug, state=RollbackState.SUCCEEDED
    )
    successes = successes.select_related("plan", "revision__playbook", "incident__drill").order_by("-finished_at")
    latest_in_service = successes.first()
    if latest_in_service is None:
        return []
    latest_here = successes.filter(environment=environment).first()
    proofs = []
    if latest_here:
        proofs.append(_build_proof(latest_here, environment))
    if latest_in_service != latest_here:
        proofs.append(_build_proof(latest_in_service, environment))
    return proofs


def _build_proof(success: Rollback, environment: Environment) -> Proof:
    """Work out which of the environment's connections a successful run proves to have write access.

    A connection counts if the run changed something through it with its current credentials. Notifications do not.
    """
    assert success.finished_at is not None
    accepted_attempts = success.attempts.filter(kind="apply", state__in=sorted(APPLIED_STATES))
    applied_positions = set(accepted_attempts.values_list("position", flat=True))
    connection_by_role = {link.role: link.connection for link in environment.connections.select_related("connection")}

    proven_roles = set()
    for step in load_plan(success)["steps"]:
        connection = connection_by_role.get(step.get("role", ""))
        if connection is None or step["position"] not in applied_positions:
            continue
        connection_id = str(connection.pk)
        if step["connection"]["id"] != connection_id:
            continue  # the run used another connection for this role
        planned_version = step["connection"]["version"]
        # If the credentials were replaced after planning, an operator may have accepted the new ones for the run.
        used_version = success.accepted_versions.get(connection_id, planned_version)
        if used_version == connection.version:
            proven_roles.add(step["role"])

    is_local = success.environment_id == environment.pk
    return Proof(success, success.finished_at, is_local, frozenset(proven_roles - NOTIFICATION_ROLES))


def _describe_proof(proof: Proof) -> str:
    is_drill = hasattr(proof.run.incident, "drill")  # a reverse one-to-one relation
    noun = "drill" if is_drill else "run"
    location = "here" if proof.is_local else "in another environment"
    revision = proof.run.revision
    revision_note = "" if revision.pk == revision.playbook.published_id else f" (earlier revision {revision.number})"
    return f"A {noun} with this playbook{revision_note} last succeeded {location} on {proof.finished_at:%-d %b %Y}."


def _find_failed_drill(environment: Environment, slug: str, proofs: Iterable[Proof]) -> Drill | None:
    """Return the playbook's latest drill if it failed and none of the successful runs in `proofs` came after it.

    Look at this environment alone first, so that a success elsewhere cannot hide a failure here.
    """
    drills = Drill.objects.filter(
        environment__service=environment.service_id,
        environment__archived_at=None,
        playbook__slug=slug,
        state=DrillState.HELD,  # the drill has taken place
    )
    successes_here = [proof for proof in proofs if proof.is_local]
    failure_here = _get_latest_if_failed(drills.filter(environment=environment), successes_here)
    return failure_here or _get_latest_if_failed(drills, proofs)


def _get_latest_if_failed(drills: QuerySet[Drill], proofs: Iterable[Proof]) -> Drill | None:
    """Return the latest drill if it failed and none of the successful runs in `proofs` ended after it."""
    drill = drills.order_by("-ended_at").first()
    if drill is None or drill.outcome != Outcome.FAILED or drill.ended_at is None:
        return None
    has_later_success = any(proof.finished_at > drill.ended_at for proof in proofs)
    return None if has_later_success else drill


def _report_failure(drill: Drill, environment: Environment, slug: str) -> CheckResult:
    instruction = "Fix the cause of the failure, then repeat the drill."
    if drill.environment_id == environment.pk:
        location = "here"
        fix = Fix(instruction, drill.get_absolute_url(), FixAction.VIEW_DETAILS)  # the report shows the cause
    else:
        location = "in another environment"
        fix = _build_drill_fix(instruction, slug)
    return CheckResult(
        CheckName.DRILL,
        ReadinessState.AT_RISK,
        f"The latest drill of this playbook failed {location} on {drill.ended_at:%-d %b %Y}.",
        cause=f"drill:{environment.service_id}:{slug}",
        fix=fix,
    )


def _build_drill_fix(instruction: str, slug: str) -> Fix:
    return Fix(instruction, reverse("drills:plan", args=[slug], fragment="id_environment"), FixAction.START_DRILL)


def _get_writing_roles(definition: Definition, environment: Environment) -> frozenset[str]:
    action_roles = {step.role for step in definition.steps if isinstance(step, ActionStep)}
    return (environment.connected_roles & action_roles) - NOTIFICATION_ROLES


def _format_roles(roles: Iterable[str]) -> str:
    return join_names([ROLES[role] for role in sorted(roles)], "and")
