"""Lists the work that a freeze blocks, and what resumes when it is lifted.

Higher-level apps own that work, so they register callbacks here.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from uuid import UUID

from apps.approvals.models import ApprovalRequest
from apps.approvals.requests.lifecycle import Fact
from apps.core.hooks import RequiredHook
from apps.deployments.freezes.shared_accounts import attach_shared_connections
from apps.deployments.models import Environment, Freeze
from apps.deployments.permissions import is_installation_operator

GLOBAL_LIFT_MESSAGE = "The freeze will be lifted for all organisations in this installation."
LOCAL_LIFT_MESSAGE = (
    "The freeze will be lifted for this organisation only. Other organisations stay frozen until they lift "
    "it themselves."
)


@dataclass(frozen=True)
class BlockedWork:
    """Work that a rollback freeze on any of its environments blocks.

    `auto_resumes` is whether it continues automatically once unblocked, and `text` describes its state.
    `connection_ids` are the connections through which it still has changes to make.
    """

    title: str
    text: str
    url: str
    environments: Sequence[Environment]
    auto_resumes: bool
    connection_ids: frozenset[str] = frozenset()


BlockedWorkSource = Callable[[UUID], Sequence[BlockedWork]]
_source: RequiredHook[BlockedWorkSource] = RequiredHook("source of blocked work")


def register_source(source: BlockedWorkSource) -> None:
    """Register a callback that lists blocked work for an organisation id. Called from an app's ready()."""
    _source.set(source)


def list_blockable_work(organisation_id: UUID) -> list[BlockedWork]:
    """Return all work in the organisation that a rollback freeze would currently block."""
    source = _source.get()
    return list(source(organisation_id))


def filter_blocked_by(freeze: Freeze, all_blocked: Sequence[BlockedWork]) -> list[BlockedWork]:
    """Return the work that this freeze blocks. Its `also_holds` must already be set."""
    if freeze.stops != "rollbacks":
        return []
    return [work for work in all_blocked if _is_blocked_by(freeze, work)]


def _is_blocked_by(freeze: Freeze, work: BlockedWork) -> bool:
    return any(map(freeze.covers, work.environments)) or bool(freeze.also_holds & work.connection_ids)


def list_resuming_work(
    freeze: Freeze, all_blocked: Sequence[BlockedWork], active_freezes: Sequence[Freeze]
) -> list[BlockedWork]:
    """Return the work that resumes automatically when `freeze` is lifted, because no other freeze blocks it."""
    other_freezes = [
        other_freeze
        for other_freeze in active_freezes
        if other_freeze.pk != freeze.pk and other_freeze.stops == "rollbacks"
    ]
    return [
        work
        for work in filter_blocked_by(freeze, all_blocked)
        if work.auto_resumes and not any(_is_blocked_by(other_freeze, work) for other_freeze in other_freezes)
    ]


def describe_lift_effects(freeze: Freeze) -> str:
    """Describe what would happen if the freeze were lifted now. Runs a constant number of queries."""
    if freeze.stops != "rollbacks":
        return "The freeze will no longer block the deploy gate."
    all_blocked = list_blockable_work(freeze.organisation_id)
    active_freezes = attach_shared_connections(
        list(Freeze.objects.active().filter(organisation_id=freeze.organisation_id))
    )
    freeze = next((candidate for candidate in active_freezes if candidate.pk == freeze.pk), freeze)
    resuming = [work.title for work in list_resuming_work(freeze, all_blocked, active_freezes)]
    not_resuming = [work.title for work in filter_blocked_by(freeze, all_blocked) if work.title not in resuming]
    sentences = [f"Resumes immediately: {'; '.join(resuming)}." if resuming else "No runs will resume automatically."]
    sentences += [f"Does not resume: {'; '.join(not_resuming)}."] if not_resuming else []
    return " ".join(sentences)


def list_facts(approval_request: ApprovalRequest) -> list[Fact]:
    """Return the facts for approvers of a lift: the reason for the freeze, the reason to lift it, and the effects."""
    freeze = Freeze.objects.select_related("created_by").get(pk=approval_request.subject_id)
    author_name = freeze.created_by.name if freeze.created_by else "the portal"
    lift_facts = [
        Fact("Reason for the freeze", f"{author_name}: {freeze.reason}"),
        Fact("Reason for lifting", approval_request.rule_reason),
    ]
    if freeze.group_id:
        lift_facts.append(
            Fact(
                "Scope",
                GLOBAL_LIFT_MESSAGE if is_installation_operator(approval_request.requester) else LOCAL_LIFT_MESSAGE,
            )
        )
    return [*lift_facts, Fact("Effect of lifting", describe_lift_effects(freeze))]
