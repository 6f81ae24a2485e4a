"""Approvers must accept a provider's risks, which are never reported as data loss."""

from __future__ import annotations

import pytest
from django.db import DatabaseError, transaction

from apps.approvals.models import ApprovalRequest
from apps.approvals.requests.ballot import Ballot
from apps.core.exceptions import InvalidInputError
from apps.rollbacks import lifecycle
from apps.rollbacks.engine import worker
from apps.rollbacks.models import Rollback
from apps.rollbacks.outcomes.data_loss import alias_lost_data
from apps.rollbacks.planning.plan_types import parse_plan
from tests.rollbacks.conftest import ONLY_HOSTING, Scenario
from tests.rollbacks.support.risks import RISK, declare_risk
from tests.support.clients import sign_in


def test_plan_without_risks_has_no_new_keys(scenario: Scenario) -> None:
    assert b'"risks"' not in bytes(scenario.propose(ONLY_HOSTING).plan.canonical)


def test_risk_must_be_accepted_and_is_not_data_loss(scenario: Scenario, monkeypatch: pytest.MonkeyPatch) -> None:
    declare_risk(monkeypatch)
    rollback = scenario.propose(ONLY_HOSTING)
    plan = parse_plan(rollback.plan.canonical)
    assert (plan["risks"], plan["losses"], plan["confirm"]) == ([RISK], [], "")

    worker.write_heartbeat()
    client = sign_in(scenario.ava)
    assert f"I accept this risk: </span>{RISK}" in client.get(rollback.get_absolute_url()).text
    with pytest.raises(InvalidInputError) as raised:
        lifecycle.vote_on_run(rollback, Ballot("approve", rollback.plan_hash), by=scenario.ava)
    assert raised.value.extra["required"] == raised.value.extra["risks"] == [RISK]
    with pytest.raises(DatabaseError), transaction.atomic():
        ApprovalRequest.objects.filter(pk=rollback.approval_request_id).update(risks=[])

    assert scenario.approve(rollback).approved_at
    assert "When the plan was made" in client.get(rollback.get_absolute_url()).text
    assert not alias_lost_data(Rollback.objects.all()).filter(lost_data=True).exists()
