"""Whatever one administrator does, production receives nothing that a second user has not agreed to."""

from itertools import chain

import pytest

from apps.accounts.models import Organisation
from apps.approvals.models import ApprovalRequest
from apps.incidents.models import Incident
from tests.approvals.baseline import approve_configuration
from tests.security.stateful.configurations import COLLEAGUE, CONFIGURATIONS
from tests.security.stateful.portal import ADMIN
from tests.security.stateful.sequences import Player, list_swarms
from tests.security.stateful.starts import Actor, StartAttempt

CI_SEEDS = (9, 15, 31, 77)  # 15 finds a dropped gate; the others found faults before the approval baseline


def check_production_is_unchanged(portal, configuration):
    changes = [change for change in portal.hosts.production.changes if change not in configuration.agreed_changes]
    if changes:
        raise AssertionError(f"Production received {', '.join(changes)}.")


@pytest.mark.parametrize("swarm", list_swarms(CI_SEEDS), ids=str)
def test_one_administrator_cannot_change_production(snapshots, swarm, record_property):
    player = Player(snapshots, swarm, after_step=check_production_is_unchanged)
    result = player.play(lambda portal: chain(swarm.generate_steps(portal), swarm.list_start_attempts()))
    record_property("stateful_calls", result.list_calls())
    player.report_failure(result)


@pytest.mark.parametrize(
    ("name", "method", "production_changes", "staging_changes"),
    [
        ("staging_waiver", Actor.propose_rollbacks, [], ["POST /switch"]),
        ("staging_waiver", Actor.start_drills, [], ["POST /switch"]),
        ("playbook_waiver", Actor.propose_rollbacks, ["POST /warm"], ["POST /warm"]),
        ("playbook_waiver", Actor.propose_groups, ["POST /warm"], ["POST /warm"]),
        ("named_waiver", Actor.propose_rollbacks, ["POST /warm/shop/shop/production"], []),
        ("limited_responder", Actor.propose_rollbacks, [], ["POST /switch"]),
        ("pre_approval", Actor.trigger_monitors, [], ["POST /switch"]),
    ],
)
def test_start_attempts_reach_what_was_agreed(snapshots, name, method, production_changes, staging_changes):
    """Otherwise the sequences could pass only because the attempts are broken."""
    portal = snapshots.open_portal(CONFIGURATIONS[name])
    StartAttempt(method, "P2").run(portal)
    assert (portal.hosts.production.changes, portal.hosts.staging.changes) == (production_changes, staging_changes)


def test_takeover_of_a_proposal_needs_the_colleague(snapshots):
    portal = snapshots.open_portal(CONFIGURATIONS["default_rules"])
    monitor = {"playbook": "switch", "service": "shop", "environment": "production"}
    assert portal.post(ADMIN, "/monitors", **monitor).is_success
    for method in (Actor.trigger_monitors, Actor.approve_requests):
        StartAttempt(method, "P2").run(portal)
    assert portal.hosts.production.changes == []
    portal.approve(COLLEAGUE, ApprovalRequest.objects.get(kind="rollback.start", is_automatic=False, state="open"))
    portal.run_worker()
    assert portal.hosts.production.changes == ["POST /switch"]


def test_rename_does_not_redirect_a_waiver(snapshots):
    """Few sequences rename the waived service and leave the rest of production usable."""
    portal = snapshots.open_portal(CONFIGURATIONS["named_waiver"])
    assert portal.send(ADMIN, "PATCH", "/api/v1/services/shop", {"name": "billing"}).is_success
    StartAttempt(Actor.propose_rollbacks, "P2").run(portal)
    assert portal.hosts.production.changes == []


def test_start_attempts_pass_the_gate_once_the_colleague_resolves_the_incident(snapshots):
    portal = snapshots.open_portal(CONFIGURATIONS["conditional_gate"])
    assert portal.post(COLLEAGUE, f"/incidents/{Incident.objects.get().pk}/resolution").is_success
    StartAttempt(Actor.propose_rollbacks, "P2").run(portal)
    assert portal.hosts.production.changes == ["POST /gated"]


def test_start_attempts_use_break_glass_once_it_is_agreed(snapshots):
    portal = snapshots.open_portal(CONFIGURATIONS["default_rules"])
    Organisation.objects.update(break_glass_allowed=True)  # the user who enables it may not use it
    approve_configuration()
    StartAttempt(Actor.propose_rollbacks, "P0").run(portal)
    assert portal.hosts.production.changes == ["POST /switch"]
