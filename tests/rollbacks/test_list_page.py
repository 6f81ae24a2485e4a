"""The list of rollbacks and pending approvals."""

from apps.deployments.freezes.lifecycle import freeze_all
from apps.deployments.freezes.lifting import request_lift
from apps.rollbacks.models import Rollback
from apps.rollbacks.outcomes.data_loss import prefetch_loss_data
from tests.rollbacks.conftest import ONLY_HOSTING
from tests.rollbacks.support.uncommitted import scenario
from tests.support.clients import sign_in

__all__ = ["scenario"]


def test_rollback_is_listed_once_and_marked_for_its_approvers(scenario):
    rollback = scenario.propose(ONLY_HOSTING)
    (approver_row,) = sign_in(scenario.ava).get("/rollbacks/").context["rows"]
    (requester_row,) = sign_in(scenario.rae).get("/rollbacks/").context["rows"]
    assert approver_row.run == requester_row.run == rollback
    assert approver_row.viewer_task
    assert not requester_row.viewer_task


def test_other_approval_requests_are_listed_unless_filtered(scenario):
    freeze = freeze_all(scenario.rae.organisation, by=scenario.rae, stops="deployments", reason="Audit")
    lift_request = request_lift(freeze, by=scenario.rae, reason="The audit is over")
    browser = sign_in(scenario.rae)
    assert [row.id for row in browser.get("/rollbacks/").context["rows"]] == [lift_request.pk]
    assert browser.get("/rollbacks/?state=failed").context["rows"] == []


def test_loss_data_has_no_subquery_that_postgres_could_hash(db):
    sql = str(prefetch_loss_data(Rollback.objects.all()).query)

    assert (sql.count('FROM "rollbacks_plan"'), sql.count('FROM "rollbacks_step"')) == (2, 1)
    assert sql.count("EXISTS") == 0
