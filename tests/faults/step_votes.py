"""Simulated approvers of gated steps: they vote from their approval lists or let the request expire."""

from __future__ import annotations

import random
import threading
import time
from collections.abc import Sequence
from typing import Any

from tests.faults.clients import Clients, User
from tests.faults.tally import Tally

APPROVE_SHARE, REJECT_SHARE, EXPIRE_SHARE, CONCURRENT_SHARE = 0.74, 0.12, 0.06, 0.08  # of step approvals


class StepVotes:
    """Votes on one run's step approval requests, using only the public API."""

    def __init__(
        self, clients: Clients, tally: Tally, rng: random.Random, *, people: Sequence[User], crowd: Sequence[User]
    ) -> None:
        self.clients, self.tally, self.rng = clients, tally, rng
        self.people, self.crowd = people, crowd
        self._behaviours: dict[str, str] = {}

    def respond(self, rollback: str, request_id: str, *, quiet: bool) -> bool:
        """Cast the votes; return False if the request is left to expire.

        A request keeps the same behaviour until it is decided, across connection and process failures.
        """
        if request_id not in self._behaviours:
            self._behaviours[request_id] = behaviour = "approved" if quiet else self._choose_behaviour()
            self.tally.record_step_votes(behaviour)
        behaviour = self._behaviours[request_id]
        if behaviour == "left to expire":
            return False
        if behaviour == "rejected":
            self._vote(self.rng.choice(self.people), rollback, "reject")
        elif behaviour == "approved concurrently":
            self._vote_concurrently([*self.people, *self.crowd], rollback)
        else:
            for user in self.people:
                self._vote(user, rollback, "approve")
        return True

    def _choose_behaviour(self) -> str:
        weights = {
            "approved": APPROVE_SHARE,
            "rejected": REJECT_SHARE,
            "left to expire": EXPIRE_SHARE,
            "approved concurrently": CONCURRENT_SHARE,
        }
        return self.rng.choices(list(weights), list(weights.values()))[0]

    def _vote_concurrently(self, users: Sequence[User], rollback: str) -> None:
        started_at = time.time()
        threads = [threading.Thread(target=self._vote, args=(user, rollback, "approve")) for user in users]
        for thread in threads:
            thread.start()
        for thread in threads:
            thread.join()
        self.tally.record_fault(
            "F18", f"{len(threads)} concurrent users on a step", started_at=started_at, times=len(threads)
        )

    def _vote(self, user: User, rollback: str, decision: str) -> None:
        """Vote on the run's step requests that await this user; non-approvers have none."""
        response = self.clients.get(user, "/approvals")
        for approval_request in response.body["items"] if response.type == "ok" else ():
            if approval_request["kind"] != "rollback.start" and rollback in approval_request["html_url"]:
                payload = _build_vote(approval_request, decision)
                self.clients.post(
                    decision,
                    user,
                    f"/approvals/{approval_request['id']}/votes",
                    payload,
                    question=approval_request["id"],
                )


def _build_vote(approval_request: dict[str, Any], decision: str) -> dict[str, Any]:
    """Return a vote payload that accepts the request's data loss warnings and repeats its confirmation text."""
    return {
        "decision": decision,
        "plan_hash": approval_request["plan_hash"],
        "accepts": approval_request["losses"],
        "confirm": approval_request["confirm"],
    }
