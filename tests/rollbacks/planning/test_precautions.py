"""A playbook's prerequisites and prohibitions are shown to requesters, approvers and operators."""

from __future__ import annotations

from tests.rollbacks.conftest import Scenario
from tests.support.clients import sign_in

PROHIBITION = "Never run docker compose down -v on this host."
PLAYBOOK = f"""
version: 1
slug: careful
name: Careful
approvals: {{all_of: [founder, client-success-lead]}}
preconditions: [{PROHIBITION}]
steps: [{{name: Restart, manual: Restart the service.}}]
"""


def test_prohibition_is_shown_from_proposal_to_run(scenario: Scenario) -> None:
    browser = sign_in(scenario.rae)
    rollback = scenario.propose(PLAYBOOK)
    for url in ("/playbooks/careful/", f"/rollbacks/new/?incident={scenario.incident.pk}&playbook=careful"):
        assert PROHIBITION in browser.get(url).content.decode()
    assert browser.get(rollback.get_absolute_url()).content.decode().count(PROHIBITION) == 1
    scenario.approve(rollback)
    response = browser.get(rollback.get_absolute_url())
    assert (response.context["before_start"], response.content.decode().count(PROHIBITION)) == (False, 1)
