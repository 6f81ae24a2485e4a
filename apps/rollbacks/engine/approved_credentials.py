"""Stops a run before it acts, or proves something, with credentials that nobody has approved."""

from __future__ import annotations

from apps.deployments.connection_roles import ONLY_TELL
from apps.rollbacks.engine.decisions import AskPerson, Decision, Prove, PutBack, Send
from apps.rollbacks.lease.leased_run import HeldRun
from apps.rollbacks.planning.approved_plan import CredentialsReplaced
from apps.rollbacks.planning.production_reach import FREE
from apps.rollbacks.planning.replaced_credentials import new_credentials


def checked(held: HeldRun, decision: Decision) -> Decision:
    """Return what to do, or a question in its place where its credentials were replaced since the plan was made.

    What only tells people goes out with the new ones. Those that a worker has opened as approved stay good to it.
    """
    if not isinstance(decision, Send | PutBack | Prove):
        return decision
    planned = held.planned[decision.position]
    if "connection" not in planned.said or (planned.said["role"] in ONLY_TELL and planned.said["provider"] != FREE):
        return decision
    if isinstance(decision, Prove) and planned.kind != "check":  # to look whether it worked changes nothing
        return decision
    try:
        held.demand_approved(planned)
    except CredentialsReplaced as replaced:
        new = new_credentials(held.rollback, decision.position)
        what = new.question if new else f"The credentials of “{replaced}” were replaced. Nothing was sent with them."
        return AskPerson(decision.position, what)
    return decision
