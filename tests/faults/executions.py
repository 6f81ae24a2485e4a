"""One execution in a slot: propose, approve, inject faults, wait, and act as the operator where needed."""

from __future__ import annotations

import random
import threading
import time
from typing import Any

from tests.faults import playbooks, provider_faults
from tests.faults.clients import ClientResponse, Clients, User
from tests.faults.hints import HintPublisher
from tests.faults.rig import ROLLBACK_REASON, VERSIONS, Rig, Slot
from tests.faults.step_votes import StepVotes
from tests.faults.tally import Tally
from tests.faults.tickets import Ticket
from tests.faults.watching import IDLE_STATES, RunState, RunWatcher

MAX_OPERATOR_ATTEMPTS = 6
# A step that was reverted externally is polled for three minutes before an operator is asked, and again after a retry.
WAIT_SECONDS, PRODUCTION_WAIT_SECONDS = 450.0, 600.0
FINAL_STATES = frozenset({"succeeded", "failed", "cancelled", "rejected", "expired", "superseded"})
# Pruned items cannot be reconciled, so retain more than can arrive between two polls of a message.
RETAINED_MESSAGES = 100  # simulator messages and incidents per slot
RETAINED_FLAG_CHANGES = 10  # each with before and after state


class CampaignContext:
    """State shared by all slot threads. `seed` and the execution number determine every random choice."""

    def __init__(self, rig: Rig, clients: Clients, watch: RunWatcher, tally: Tally, seed: int) -> None:
        self.rig, self.clients, self.watch, self.tally, self.seed = rig, clients, watch, tally, seed
        self.hints = HintPublisher(rig)
        self.quiet = threading.Event()  # set to stop injecting faults

    def make_rng(self, ticket: Ticket) -> random.Random:
        """Return the random generator for an execution; a retried execution gets a different seed."""
        return random.Random(
            f"{self.seed}/{ticket.number}" + (f"/{ticket.requeue_count}" if ticket.requeue_count else "")
        )


class Execution:
    """One run in one slot."""

    def __init__(self, context: CampaignContext, slot: Slot, ticket: Ticket) -> None:
        self.context, self.slot, self.number = context, slot, ticket.number
        self.rng = context.make_rng(ticket)
        self.people = context.rig.people[slot.organisation]
        crowd = context.rig.crowd if slot.organisation == "acme" else []
        others = [user for role, user in self.people.items() if role != "commander"]
        self.votes = StepVotes(context.clients, context.tally, self.rng, people=others, crowd=crowd)
        self.rollback = self.target = ""

    def run(self) -> bool:
        """Run the execution; return False, with no side effects, if it could not be proposed.

        Unexpected outcomes are recorded in the tally rather than raised.
        """
        proposal = self._propose(*self.choose_playbook())
        if proposal is None:
            return False
        self.rollback = proposal["id"]
        provider_faults.inject(
            self.context.rig, [] if self.context.quiet.is_set() else provider_faults.choose_faults(self.rng, self.slot)
        )
        if self._approve(proposal):
            self._disturb()
        run_state = self._drive_to_completion()
        self.count_provider_faults()
        self.context.tally.record_outcome(run_state.state if run_state else "unknown")
        if run_state is None or run_state.state not in FINAL_STATES:
            self.context.tally.record_anomaly(f"{self.rollback} did not finish: {run_state}.")
        return True

    # --- proposal and approval -------------------------------------------------------------------

    def choose_playbook(self) -> tuple[str, list[str]]:
        """Choose a playbook that fits the providers' current state, and the versions that are not live."""
        simulators, name = self.context.rig.simulators, self.slot.name
        # On every eighth execution, prune old simulator data.
        if self.number % 8 == 0:
            simulators.run_action("slack", "tidy", organisation=name, keep=RETAINED_MESSAGES)
            simulators.run_action("pagerduty", "tidy", organisation=name, keep=RETAINED_MESSAGES)
            simulators.run_action("launchdarkly", "tidy", organisation=name, keep=RETAINED_FLAG_CHANGES)
        # The simulators' "look" action returns their current state.
        live = simulators.run_action("vercel", "look", project=f"prj_{name}")["live"]
        flags = simulators.run_action("launchdarkly", "look", organisation=name)
        applicable = playbooks.WHEN_ON if any(flags[flag] for flag in playbooks.FLAGS) else playbooks.WHEN_OFF
        weights = playbooks.ANY_TIME | applicable
        playbook = self.rng.choices(list(weights), list(weights.values()))[0]
        targets = [version for number, version in enumerate(VERSIONS) if live != f"dpl_{name}{number}"]
        return playbook, self.rng.sample(targets, len(targets))

    def _propose(self, playbook: str, targets: list[str]) -> dict[str, Any] | None:
        """Propose the rollback, trying the next target if one is already live."""
        path = f"/incidents/{self.slot.incident}/rollbacks"
        for version in targets:
            response = self._post_as(
                "propose", "commander", path, {"playbook": playbook, "target": version, "reason": ROLLBACK_REASON}
            )
            if response.type == "ok":
                self.target = version
                proposal: dict[str, Any] = response.body
                return proposal
            if response.type == "fail" and response.status != 422:
                break
        return None

    def _approve(self, proposal: dict[str, Any]) -> bool:
        """Cast both approvals, sometimes concurrently or while killing web. Return whether the run started."""
        # The crowd is a large group of extra approvers, used for concurrent voting.
        crowd = self.context.rig.crowd
        if crowd and self.slot.organisation == "acme" and self.rng.random() < 0.02 and not self.context.quiet.is_set():
            self._vote_concurrently(proposal, crowd)
        withdrawal = threading.Thread(target=self._withdraw_vote, args=("founder", proposal, self.rng.uniform(0, 0.3)))
        for role in ("founder", "success"):
            if role == "success" and self.rng.random() < 0.06 and not self.context.quiet.is_set():
                withdrawal.start()
            if self.rng.random() < 0.015 and not self.context.quiet.is_set():
                threading.Timer(self.rng.uniform(0, 0.08), self._kill_web, ["approve"]).start()
            self._vote_with_retries(self.people[role], proposal)
        if withdrawal.ident is not None:
            withdrawal.join()
            self._vote_with_retries(self.people["founder"], proposal)  # rejected if already started
        run_state = self.context.watch.wait(
            self.rollback, 10.0, until=lambda status: status.state != "awaiting_approval"
        )
        return run_state is not None and run_state.state not in {"awaiting_approval", "rejected"}

    def _vote_with_retries(self, user: User, proposal: dict[str, Any]) -> None:
        """Vote, retrying on an indeterminate outcome; a duplicate vote is rejected."""
        for _ in range(3):
            response = self._vote(user, proposal)
            if response.type == "ok" or (response.status == 409 and (response.body or {}).get("code") != "in_flight"):
                return

    def _withdraw_vote(self, role: str, proposal: dict[str, Any], delay: float) -> None:
        """Withdraw a vote while another is cast (F18); if too late, the vote remains."""
        time.sleep(delay)  # think time
        path = f"/approvals/{proposal['approval_request']}/votes/mine"
        post, user = self.context.clients.post, self.people[role]
        if post("withdraw", user, path, None, method="DELETE", rollback=self.rollback).type == "ok":
            self.context.tally.record_fault("F18", "approval withdrawn", affected=[self.rollback])

    def _vote(self, user: User, proposal: dict[str, Any], decision: str = "approve") -> ClientResponse:
        body = {"decision": decision, "plan_hash": proposal["plan_hash"]}
        path = f"/rollbacks/{self.rollback}/approvals"
        return self.context.clients.post(decision, user, path, body, rollback=self.rollback)

    def _vote_concurrently(self, proposal: dict[str, Any], crowd: list[User]) -> None:
        """Cast about fifty concurrent votes (F18): mostly approvals, occasionally a rejection or cancellation."""
        started_at = time.time()
        threads = []
        for number, user in enumerate(crowd):
            chance = self.rng.random()
            decision = "reject" if chance < 0.01 else "approve"
            if number == 0 and chance < 0.2:
                args: tuple[Any, ...] = ("cancel", "commander", f"/rollbacks/{self.rollback}/cancellation")
                threads.append(threading.Thread(target=self._post_as, args=(*args, {"reason": "Race"})))
            threads.append(threading.Thread(target=self._vote, args=(user, proposal, decision)))
        for thread in threads:
            thread.start()
        for thread in threads:
            thread.join()
        self.context.tally.record_fault(
            "F18", f"{len(threads)} concurrent users", started_at=started_at, times=len(threads)
        )

    # --- while it runs ---------------------------------------------------------------------------

    def _disturb(self) -> None:
        """Apply a random operator action, broker message or external change to the started run."""
        if self.context.quiet.is_set():
            return
        chance = self.rng.random()
        if chance < 0.25:
            sent = self.context.hints.repeat(self.rollback, self.rng.choice((2, 2, 3, 5, 50)))
            self.context.tally.record_fault("F13", "duplicate hints", times=min(sent, 5))
            self.context.tally.record_fault("F13", "forged hints", times=self.context.hints.forge(self.rng))
        elif chance < 0.32:
            self._pause_and_resume()
        elif chance < 0.39:
            self._post_after_delay("cancel", "cancellation", 2.0)
        elif chance < 0.42:
            self.freeze_and_lift()
        elif chance < 0.45:
            time.sleep(self.rng.uniform(0, 0.5))
            provider_faults.drift(self.context.rig, self.slot, self.rng, self.target)
            self.context.tally.record_fault("F12", f"production of {self.slot.name} moved", affected=[self.rollback])

    def _post_after_delay(self, f: str, verb: str, max_delay: float) -> ClientResponse:
        """After a random delay, POST to the run's `verb` endpoint as operation `f`; one time in ten, also kill web."""
        time.sleep(self.rng.uniform(0, max_delay))  # think time
        if self.rng.random() < 0.1:
            threading.Timer(self.rng.uniform(0, 0.05), self._kill_web, [f]).start()
        return self._post_as(f, "commander", f"/rollbacks/{self.rollback}/{verb}", {"reason": "By the campaign"})

    def _pause_and_resume(self) -> None:
        if self._post_after_delay("pause", "pause", 1.0).type == "fail":
            return
        self._post_after_delay("resume", "resume", 1.5)

    def freeze_and_lift(self) -> None:
        """Freeze this slot's environment briefly, verify that the freeze is listed, then lift it."""
        started_at = time.time()
        body = {"stops": "rollbacks", "scope": "environment", "service": self.slot.name, "environment": "production"}
        time.sleep(self.rng.uniform(0, 1.0))
        response = self._post_as("freeze", "founder", "/freezes", body | {"reason": "By the campaign"})
        time.sleep(self.rng.uniform(0.2, 2.5))
        frozen = self._list_active_freezes()
        if response.type == "ok" and response.body["id"] not in frozen:
            self.context.tally.record_anomaly(
                f"{self.slot.name} is not frozen although the freeze was acknowledged: {response.body}"
            )
        for freeze in frozen:
            self._lift_freeze(freeze)
        self.context.tally.record_fault("freeze", self.slot.name, started_at=started_at, affected=[self.rollback])

    def _list_active_freezes(self) -> list[str]:
        """Return this slot's active freezes, including any whose creation response was lost."""
        response = self.context.clients.get(self.people["founder"], "/freezes?active=true&limit=100")
        if response.type != "ok":
            self.context.tally.record_anomaly(f"Could not list the freezes of {self.slot.name}: {response.status}")
            return []
        return [freeze["id"] for freeze in response.body["items"] if freeze["service"] == self.slot.name]

    def _lift_freeze(self, freeze: str) -> None:
        """Request lifting of the freeze and approve it as a second person."""
        lift_response = self._post_as("ask_to_lift", "commander", f"/freezes/{freeze}/lifting", {"reason": "All clear"})
        request_id = (lift_response.body or {}).get("approval") if isinstance(lift_response.body, dict) else None
        if not request_id:
            self.context.tally.record_anomaly(
                f"Freeze {freeze} could not be lifted: {lift_response.status} {lift_response.body}"
            )
            return
        body = {"decision": "approve"}
        vote_response = self._post_as("lift", "lead", f"/approvals/{request_id}/votes", body, freeze=freeze)
        if vote_response.type == "fail":
            self.context.tally.record_anomaly(
                f"Freeze {freeze}: the second approval failed: {vote_response.status} {vote_response.body}"
            )

    def _kill_web(self, during: str) -> None:
        self.context.rig.children["web"].kill()
        self.context.tally.record_fault("F4", f"web killed during {during}")

    # --- completion ------------------------------------------------------------------------------

    def _drive_to_completion(self) -> RunState | None:
        """Wait for the run to end: resume pauses, vote on steps, and retry or cancel when an operator is needed."""
        within = PRODUCTION_WAIT_SECONDS if self.context.rig.production_from else WAIT_SECONDS
        until, tries, ignored_request = time.monotonic() + within, 0, ""
        # `asks` is the ID of the step approval request that the run is waiting for, or an empty string.
        while True:
            run_state = self.context.watch.wait(
                self.rollback,
                max(1.0, until - time.monotonic()),
                until=lambda current, ignored_request=ignored_request: (
                    current.state in IDLE_STATES or current.asks not in {"", ignored_request}
                ),
            )
            if run_state is None or time.monotonic() > until:
                return run_state
            if run_state.asks and run_state.state not in IDLE_STATES:
                if not self.votes.respond(self.rollback, run_state.asks, quiet=self.context.quiet.is_set()):
                    ignored_request = run_state.asks
                self.context.watch.wait(
                    self.rollback, 2.0, until=lambda current, request_id=run_state.asks: current.asks != request_id
                )
                continue
            if run_state.state == "paused":
                self._post_as("resume", "commander", f"/rollbacks/{self.rollback}/resume", {"reason": "Continue"})
            elif run_state.state == "needs_operator" and tries < MAX_OPERATOR_ATTEMPTS:
                if self.rng.random() < 0.25:  # a retry then ends in a pause, which a later iteration resumes
                    self._post_after_delay("pause", "pause", 0.2)
                self._retry_or_cancel(tries > 0)
                tries += 1
            else:
                return run_state
            self.context.watch.wait(
                self.rollback, 2.0, until=lambda current, before=run_state.state: current.state != before
            )

    def _retry_or_cancel(self, already_retried: bool) -> None:
        """Act as the operator: half the time retry the first unfinished step (once only), otherwise cancel the run."""
        if already_retried or self.rng.random() >= 0.5 or not self.retry_step():
            self._post_as("cancel", "commander", f"/rollbacks/{self.rollback}/cancellation", {"reason": "Giving up"})

    def retry_step(self) -> bool:
        """Retry the run's first unfinished step, and return whether that was accepted."""
        response = self.context.clients.get(self.people["commander"], f"/rollbacks/{self.rollback}")
        steps = response.body["steps"] if response.type == "ok" else []
        waiting = [step["position"] for step in steps if step["state"] not in {"succeeded", "skipped"}]
        if not waiting:
            return False
        path = f"/rollbacks/{self.rollback}/steps/{waiting[0]}/retry"
        return self._post_as("retry", "commander", path, {"reason": "Try again"}).type == "ok"

    def count_provider_faults(self) -> None:
        """Remove this slot's provider faults and record those that fired: F11 for stale reads, F10 for the rest."""
        for fault in provider_faults.remove_faults(self.context.rig, self.slot):
            if fault["hits"]:
                kind = "F11" if fault["kind"] == "stale" else "F10"
                description = f"{fault['slug']} {fault['kind']}{' (reads)' if fault['reads'] else ''}"
                self.context.tally.record_fault(kind, description, times=fault["hits"], affected=[self.rollback])

    def _post_as(self, f: str, role: str, path: str, body: dict[str, Any], **value: Any) -> ClientResponse:
        """POST as the user with `role`, recording it in the history as operation `f`."""
        details = {"rollback": self.rollback, **value} if self.rollback else value
        return self.context.clients.post(f, self.people[role], path, body, **details)
