"""Readiness and the plan say when unreviewed changes cost an approval."""

import pytest

from apps.approvals.rule_lifecycle import create_rule
from apps.providers.models import Connection
from apps.readiness.evaluation import evaluate
from apps.timeline.audit_log import SYSTEM
from tests.approvals.baseline import approve_configuration
from tests.readiness.breakages import ROLLBACK_STEP, assign_role, use_playbook
from tests.rollbacks.conftest import scenario
from tests.support.clients import sign_in

__all__ = ["scenario"]


def edit_connections(scenario):
    for link in scenario.environment.connections.select_related("connection"):
        Connection.objects.filter(pk=link.connection_id).update(settings={**link.connection.settings, "note": "x"})


def check_approvers(scenario):
    return next(result for result in evaluate(scenario.environment, is_requested=True) if result.name == "approvers")


@pytest.mark.parametrize("has_waiver", [False, True])
def test_unreviewed_edit_is_reported_only_if_it_costs_an_approval(scenario, has_waiver):
    use_playbook(scenario, f"{{version: 1, slug: custom, name: Custom, steps: [{ROLLBACK_STEP}]}}")
    assign_role(scenario.ava, "incident-commander")
    approve_configuration()
    if has_waiver:
        waiver = {"name": "Waiver", "kinds": ["rollback.start"], "severities": ["P0"]}
        create_rule(scenario.organisation, by=SYSTEM, rule_input=waiver)
    edit_connections(scenario)

    result = check_approvers(scenario)

    assert result.state == ("at_risk" if has_waiver else "ready")
    if has_waiver:
        assert (result.fix.url, result.cause) == (
            "/unreviewed-changes/",
            f"unreviewed_changes:{scenario.organisation.pk}",
        )
        approve_configuration()
        assert check_approvers(scenario).state == "ready"


def test_proposal_is_accepted_when_only_an_unreviewed_rule_change_blocks_it(scenario):
    use_playbook(scenario)
    rule_input = {
        "name": "Specialist",
        "kinds": ["rollback.start"],
        "all_of": ["cto", "founder", "client-success-lead"],
    }
    rule = create_rule(scenario.organisation, by=SYSTEM, rule_input=rule_input)
    type(rule).objects.filter(pk=rule.pk).update(active=False)

    result = check_approvers(scenario)
    assert (result.state, result.fix.url) == ("not_ready", "/unreviewed-changes/")
    rollback = scenario.propose()
    assert "View unreviewed changes" in sign_in(scenario.rae).get(rollback.get_absolute_url()).text
