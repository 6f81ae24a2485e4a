"""The proposal form, the dry run and the approver preview offer break-glass exactly when it would work."""

import pytest
from django.urls import reverse

from apps.accounts.permissions import clear_permission_cache
from apps.chat.live_messages import _build_approval_card
from apps.rollbacks.advice import simulate_playbook
from apps.rollbacks.advice.approvers import list_approval_cards
from apps.rollbacks.advice.proposal_preview import ProposalPreview
from apps.rollbacks.advice.start_options import CHANNEL_HINT
from tests.approvals.support.break_glass import enable_break_glass
from tests.readiness.breakages import assign_role
from tests.rollbacks.conftest import ONLY_HOSTING
from tests.rollbacks.support.uncommitted import scenario
from tests.support.clients import sign_in

pytestmark = pytest.mark.core

__all__ = ["scenario"]

PLAYBOOK = ONLY_HOSTING.replace("client-success-lead", "cto") + "losses: [Recent orders are lost.]\n"


@pytest.mark.parametrize("is_covered", [True, False])
def test_pages_agree_when_a_required_role_is_empty(scenario, is_covered):
    enable_break_glass(scenario.organisation, covers_data_loss=is_covered)
    assign_role(scenario.rae, "technical-lead")  # for the dry run
    clear_permission_cache(scenario.rae)
    revision, environment, browser = scenario.publish(PLAYBOOK), scenario.environment, sign_in(scenario.rae)

    form = browser.get(
        reverse("rollbacks:new"), {"environment": environment.pk, "playbook": "only-hosting"}, follow=True
    )
    assert (form.context["preview"].needs_break_glass, form.context["panel"].primary.is_disabled) == (
        is_covered,
        not is_covered,
    )
    assert ("start the run with break-glass" in form.text) == is_covered

    [card] = list_approval_cards(ProposalPreview(scenario.incident, environment, revision, None, {}, scenario.rae))
    assert bool(card["blocker"]) != is_covered

    codes = {issue.code for issue in simulate_playbook(revision, scenario.incident, by=scenario.rae).issues}
    assert ("needs_break_glass" in codes, "nobody_can_approve" in codes) == (is_covered, not is_covered)

    query = {"environment": environment.pk, "procedure": "only-hosting"}
    assert browser.get("/eligible-approvers/", query).context["may_use_break_glass"] == is_covered
    assert not sign_in(scenario.ava).get("/eligible-approvers/", query).context["may_use_break_glass"]


@pytest.mark.parametrize("is_covered", [True, False])
def test_roll_forward_without_a_registered_target_is_offered_only_if_it_could_start(scenario, is_covered):
    enable_break_glass(scenario.organisation, covers_fix=is_covered)
    scenario.publish(
        ONLY_HOSTING.replace("client-success-lead", "cto").replace(".rollback", ".promote") + "kind: forward\n"
    )
    query = {"incident": scenario.incident.pk, "kind": "forward", "playbook": "only-hosting"}
    form = sign_in(scenario.rae).get(reverse("rollbacks:new"), query)
    assert (form.context["preview"].target, form.context["panel"].primary.is_disabled) == (None, not is_covered)


@pytest.mark.parametrize("is_covered", [True, False])
def test_chat_card_mentions_break_glass_only_if_it_covers_the_plan(scenario, is_covered):
    enable_break_glass(scenario.organisation, covers_data_loss=is_covered)
    rollback = scenario.propose(PLAYBOOK.replace("cto", "client-success-lead"))
    card = _build_approval_card(rollback.approval_request, scenario.environment.connections.get(role="chat").connection)
    assert (CHANNEL_HINT in card.facts) == is_covered
