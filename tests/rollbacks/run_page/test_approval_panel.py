"""What the decision panel tells an approver about a plan: why, what changes, and the risks from worst to least."""

from __future__ import annotations

from datetime import timedelta

import pytest
from django.urls import reverse

from apps.accounts.models import Person
from apps.rollbacks.engine import worker
from apps.rollbacks.models import Rollback
from apps.web.decision_panel import NO_CHANGE, UNKNOWN, DecisionPanel, Facet, Risk, RiskRank, Risks, Signal, Why
from tests.health.support.evidence import deploy, record_rounds
from tests.incidents.factories import record_probe_round
from tests.rollbacks.conftest import ONLY_HOSTING, Scenario
from tests.rollbacks.support.busy_incident import propose_full_rollback
from tests.rollbacks.support.uncommitted import scenario
from tests.rollbacks.time_travel import backdate_rows
from tests.support.clients import sign_in

__all__ = ["scenario"]

ONLY_FLAGS = """
version: 1
slug: flags
name: Flags
approvals: {all_of: [founder]}
steps:
  - {name: Turn off, use: flags.flags_off, with: {flags: "{release.flags}"}}
"""
MANUAL_STEP = "  - {name: Fix the server, manual: Fix it.}\n"


def get_panel(person: Person, rollback: Rollback) -> DecisionPanel:
    worker.write_heartbeat()
    return sign_in(person).get(rollback.get_absolute_url()).context["decision"]


def test_risks_are_ranked_and_only_those_to_accept_are_counted() -> None:
    old, offline = Risk(RiskRank.WARNING, "Old"), Risk(RiskRank.DOWNTIME, "Offline")
    schema = Risk(RiskRank.WARNING, "Schema", accept_value="Schema")
    final, loss = Risk(RiskRank.IRREVERSIBLE, "Final"), Risk(RiskRank.DATA_LOSS, "Loss", accept_value="Loss")
    loss_elsewhere = Risk(RiskRank.DATA_LOSS, "Loss in another approver's environment")
    items = (old, schema, offline, final, loss, loss_elsewhere)

    assert (Risks(items).severe, Risks(items).others) == ([loss, loss_elsewhere, final, schema], [offline, old])
    assert Risks(items).severe_heading == "2 data losses and 1 risk"
    assert Risks(items, is_partial=True).severe_heading == "At least 2 data losses and 1 risk"
    assert Risks(items, accept_verb="approve").severe_heading == "Accept 1 data loss and 1 risk to approve"


def test_approver_accepts_exactly_what_the_request_requires(scenario: Scenario) -> None:
    rollback = propose_full_rollback(scenario)
    panel = get_panel(scenario.ava, rollback)

    assert [risk.accept_value for risk in panel.risks.severe] == rollback.approval_request.losses
    assert panel.form.hidden_fields == (("plan_hash", rollback.plan_hash),)
    assert not panel.risks.summary
    assert "Every migration is reversible." in panel.risks.others[-1].detail
    assert all(flag in panel.changes.details[0].text for flag in scenario.bad.flags)

    requester_panel = get_panel(scenario.rae, rollback)
    assert requester_panel.risks.items == panel.risks.items
    assert (requester_panel.form, requester_panel.risks.accept_verb) == (None, "")


@pytest.mark.parametrize(("extra_step", "untouched"), [("", NO_CHANGE), (MANUAL_STEP, UNKNOWN)])
def test_no_change_is_stated_only_where_it_is_known(scenario: Scenario, extra_step: str, untouched: Facet) -> None:
    facets = get_panel(scenario.ava, scenario.propose(ONLY_FLAGS + extra_step)).changes.facets

    assert (facets.code, facets.variables, facets.database) == (untouched, untouched, untouched)
    assert facets.flags == Facet(f"Turns off {len(scenario.bad.flags)}")


def test_variables_are_omitted_if_the_host_does_not_report_them(scenario: Scenario) -> None:
    changes = get_panel(scenario.ava, scenario.propose(ONLY_HOSTING)).changes

    assert [(row.source, row.target) for row in changes.transitions] == [("v2.31.0", "v2.30.4")]
    assert (changes.facets.variables, changes.facets.flags) == (None, NO_CHANGE)


def test_why_has_the_error_rate_only_while_it_fails(scenario: Scenario) -> None:
    rollback = scenario.propose(ONLY_HOSTING)
    assert get_panel(scenario.ava, rollback).why.signals == ()

    record_probe_round(scenario.environment, failures=7)
    why = get_panel(scenario.ava, rollback).why
    assert (why.detail, why.signals) == ("Synthetic checks are failing.", (Signal("Error rate", "", "35%"),))


def test_panel_shows_a_condition_that_began_after_planning(scenario: Scenario) -> None:
    rollback = scenario.propose(ONLY_HOSTING)
    client = sign_in(scenario.ava)
    assert get_panel(scenario.ava, rollback).why == Why(detail="No reason was given.")
    assert "checks fail" not in client.get(rollback.get_absolute_url()).text

    record_probe_round(scenario.environment, failures=20)
    assert "checks fail" in client.get(rollback.get_absolute_url()).text


def test_approver_of_a_fix_sees_the_error_rate_before_the_live_release(scenario: Scenario) -> None:
    environment = scenario.environment
    # The shared rows have any age up to five minutes, so the replaced release might start after these rounds.
    for rows in (environment.deployments.all(), environment.live_periods.all()):
        backdate_rows(rows, timedelta(hours=1))
    record_rounds(environment, "....", ago=100)
    deploy(environment, "v2.32.0", ago=60)
    record_rounds(environment, "x" * 5)
    rollback = scenario.propose(f"kind: forward\nkeeps_release: true{ONLY_FLAGS}")

    reloaded = sign_in(scenario.ava).get(reverse("rollbacks:ballot", args=[rollback.pk])).context["decision"]

    assert get_panel(scenario.ava, rollback).why.signals == (Signal("Error rate", "0%", "100%"),)
    assert reloaded.why.signals == (Signal("Error rate", "0%", "100%"),)


def test_step_that_names_no_flag_changes_none(scenario: Scenario) -> None:
    scenario.bad.flags = []
    scenario.bad.save()
    step = '  - {name: Turn off, use: flags.flags_off, with: {flags: "{release.flags}"}}\n'

    assert get_panel(scenario.ava, scenario.propose(ONLY_HOSTING + step)).changes.facets.flags == NO_CHANGE


def test_flags_are_omitted_without_a_flag_provider(scenario: Scenario) -> None:
    scenario.environment.connections.filter(role="flags").delete()
    facets = get_panel(scenario.ava, scenario.propose(ONLY_HOSTING)).changes.facets
    assert [label for label, *_ in facets.rows] == ["Code", "Database"]
