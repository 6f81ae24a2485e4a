"""Short vote and freeze scenarios; each passes unless its bug is seeded."""

from __future__ import annotations

import hmac
import json
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import Any

from django.db import DatabaseError, OperationalError, connection, connections, transaction
from django.test import Client
from django.urls import reverse

from apps.accounts.models import Person
from apps.approvals.requests.ballot import Ballot
from apps.core.exceptions import ApplicationError
from apps.deployments.freezes import start_freeze
from apps.rollbacks import lifecycle
from apps.rollbacks.engine import loop
from apps.rollbacks.models import Rollback
from apps.rollbacks.proposals import proposing
from apps.timeline.audit_log import SYSTEM
from rollback_portal.adapters.launchdarkly.provider import LaunchDarkly
from rollback_portal.sdk.contract import Outcome
from tests.accounts.factories import PersonFactory, TokenFactory
from tests.faults import bugs
from tests.faults.evidence import Evidence
from tests.faults.patching import replace_attribute
from tests.faults.scenario_helpers import (
    CHAT_STEP,
    TOGGLE_STEPS,
    Trial,
    advance_for,
    background_worker,
    build_playbook,
    intercept_calls,
    register_scenario,
)
from tests.providers.factories import ConnectionFactory


@register_scenario("answer-before-commit", ends="awaiting_approval")
def commit_fails_for_webhook_and_approval(trial: Trial) -> Evidence:
    """A webhook and an API approval arrive while the database cannot commit."""
    rollback = trial.stage.propose(build_playbook(CHAT_STEP))
    client = Client(raise_request_exception=False)
    with _fail_commits("providers_delivery"), _fail_commits("approvals_vote"):
        trial.record_operation("hook", lambda: _post_webhook(trial, client), delivery="delivery-1")
        value = {"rollback": str(rollback.pk), "person": str(trial.stage.ava.pk)}
        trial.record_operation("approve", lambda: _approve_via_api(trial, client, rollback), **value)
        # With the bug seeded, the writes run after the response; wait up to 20s for each.
        while bugs.DEFERRED_WRITES:
            bugs.DEFERRED_WRITES.pop().exception(20)
    return trial.collect_evidence()


def _post_webhook(trial: Trial, client: Client) -> Any:
    """Create a Vercel connection and post a correctly signed webhook to it; return the response."""
    outside = trial.stage.outside
    credentials = {**outside.describe()["vercel"]["credentials"], "webhook_secret": "only for this test"}
    account = ConnectionFactory(
        organisation=trial.stage.organisation, simulators=outside, provider="vercel", credentials=credentials
    )
    body = json.dumps({"id": "delivery-1", "type": "deployment.promoted"}).encode()
    headers = {"x-vercel-signature": hmac.new(b"only for this test", body, "sha1").hexdigest()}
    url = reverse("webhook", args=["vercel", account.pk])
    return client.post(url, body, content_type="application/json", headers=headers)


def _approve_via_api(trial: Trial, client: Client, rollback: Rollback) -> Any:
    headers = TokenFactory(person=trial.stage.ava, scopes=("read", "write", "approve")).header
    payload = {"decision": "approve", "plan_hash": rollback.plan_hash, "accepts": [], "confirm": ""}
    url = f"/api/v1/rollbacks/{rollback.pk}/approvals"
    return client.post(url, payload, content_type="application/json", headers=headers)


@contextmanager
def _fail_commits(table: str) -> Iterator[None]:
    """Make every transaction that inserts into `table` fail at COMMIT with a disk-full error."""
    name = f"{table}_disk_is_full"
    with connection.cursor() as cursor:
        cursor.execute(f"""
            CREATE FUNCTION {name}() RETURNS trigger LANGUAGE plpgsql AS
              $$ BEGIN RAISE EXCEPTION 'No space left on device' USING ERRCODE = '53100'; END $$;
            CREATE CONSTRAINT TRIGGER {name} AFTER INSERT ON {table} DEFERRABLE INITIALLY DEFERRED
              FOR EACH ROW EXECUTE FUNCTION {name}()""")
    try:
        yield
    finally:
        with connection.cursor() as cursor:
            cursor.execute(f"DROP TRIGGER {name} ON {table}; DROP FUNCTION {name}()")


@register_scenario("gate-ignores-freeze", ends="running")
def freeze_starts_before_first_call(trial: Trial) -> Evidence:
    """Rollbacks are frozen after the approval and before anything was sent."""
    rollback = trial.start_rollback(CHAT_STEP)
    start_freeze(trial.stage.organisation, by=SYSTEM, stops="rollbacks", scope="organisation", reason="Wait")
    loop.advance(rollback.pk)
    return trial.collect_evidence()


@register_scenario("votes-without-content", ends="queued")
def plan_changes_between_votes(trial: Trial) -> Evidence:
    """The plan is replaced in place after the first approval; the second approves the original."""
    rollback = trial.stage.propose(build_playbook(CHAT_STEP))
    other = trial.stage.propose(build_playbook(CHAT_STEP.replace("Rolling back", "Something else"), "other"))
    _cast_approval(rollback, trial.stage.ava)
    try:
        with transaction.atomic():
            Rollback.objects.filter(pk=rollback.pk).update(plan=other.plan_id, plan_hash=other.plan_hash)
    except DatabaseError:
        pass  # expected: the plan is immutable
    _cast_approval(rollback, trial.stage.cleo)
    return trial.collect_evidence()


def _cast_approval(rollback: Rollback, person: Person) -> None:
    lifecycle.vote_on_run(rollback, Ballot("approve", rollback.approval_request.content_hash), by=person)


@register_scenario("expired-votes-count", ends="awaiting_approval")
def last_vote_blocks_until_request_expires(trial: Trial) -> Evidence:
    """The deciding vote blocks on the voter's row lock until the approval request has expired."""
    original = proposing.request_approval
    # Shorten the approval request's lifetime to 2.5 seconds.
    with replace_attribute(
        proposing, "request_approval", lambda **kwargs: original(**{**kwargs, "expires_minutes": 2.5 / 60})
    ):
        rollback = trial.stage.propose(build_playbook(CHAT_STEP))
    _cast_approval(rollback, trial.stage.ava)
    rollback.approval_request.refresh_from_db()

    def cast_last_vote() -> None:
        try:
            _cast_approval(rollback, trial.stage.cleo)
        except DatabaseError, ApplicationError:
            pass  # expected: the votes have expired
        finally:
            connections.close_all()

    thread = threading.Thread(target=cast_last_vote)
    # Hold the voter's row lock until just after the request expires.
    with transaction.atomic():
        Person.objects.select_for_update(no_key=True).get(pk=trial.stage.cleo.pk)
        thread.start()
        time.sleep(max(0.0, rollback.approval_request.expires_at.timestamp() + 0.1 - time.time()))
    thread.join(20)
    return trial.collect_evidence()


@register_scenario("commit-error-is-rollback", ends="awaiting_approval")
def commit_acknowledgement_is_lost(trial: Trial) -> Evidence:
    """A vote is committed, and the connection drops before Postgres acknowledges it."""
    rollback = trial.stage.propose(build_playbook(CHAT_STEP))
    value = {"rollback": str(rollback.pk), "person": str(trial.stage.ava.pk)}
    with _lose_commit_acknowledgement():
        trial.record_operation("approve", lambda: _cast_approval(rollback, trial.stage.ava), **value)
    return trial.collect_evidence()


@register_scenario("steps-ask-nobody", ends="running")
def step_approver_has_not_voted(trial: Trial) -> Evidence:
    """The next step requires the technical lead's approval, which never comes."""
    PersonFactory(organisation=trial.stage.organisation, roles=["technical-lead"])
    rollback = trial.start_rollback(CHAT_STEP.replace("name:", "approvals: {all_of: [technical-lead]}, name:"))
    trial.stage.run(rollback, until=lambda run: run.state == "succeeded" or run.steps.get().approval_state == "asked")
    return trial.collect_evidence()


@contextmanager
def _lose_commit_acknowledgement() -> Iterator[None]:
    """Make every commit succeed in the database and then raise a connection error in the client."""
    wrapper = type(connections["default"])
    commit = wrapper._commit

    def commit_then_fail(self: Any) -> None:
        commit(self)
        raise OperationalError("server closed the connection unexpectedly")

    with replace_attribute(wrapper, "_commit", commit_then_fail):
        yield


@register_scenario("what-was-on-stays-on", ends="cancelled")
def run_is_cancelled_with_toggle_on(trial: Trial) -> Evidence:
    """The run is cancelled after the first step turns on a toggle that the last step turns off."""
    rollback = trial.start_rollback(TOGGLE_STEPS)

    def cancelled_meanwhile(call: Callable[[], Outcome], number: int) -> Outcome:
        outcome = call()
        if number == 1:
            lifecycle.cancel(rollback, by=trial.stage.rae, reason="It was the wrong one")
        return outcome

    with intercept_calls(LaunchDarkly, cancelled_meanwhile), background_worker(rollback):
        pass
    advance_for(rollback)
    return trial.collect_evidence()
