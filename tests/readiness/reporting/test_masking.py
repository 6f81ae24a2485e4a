"""A problem that gets worse, or that can no longer be checked, is not reported as resolved. Uses the real checks."""

from datetime import timedelta

import pytest
from django.utils import timezone

from apps.deployments.models import Deployment
from apps.providers.connections import lifecycle as connections
from apps.providers.models import Connection
from apps.readiness import checking
from apps.readiness.models import Problem
from apps.timeline.audit_log import SYSTEM
from tests.readiness import breakages
from tests.readiness.support.notifications import advance
from tests.rollbacks.conftest import ONLY_HOSTING, scenario

__all__ = ["scenario"]


def list_confirmed_codes(scenario):
    """Check twice, minutes apart, and return the cause codes of the problems that count as unresolved."""
    for _ in range(2):
        advance(3)
        checking.run_check(scenario.environment, is_requested=True)
    return {problem.cause.partition(":")[0] for problem in Problem.objects.exclude(confirmed_state="ready")}


def age_target(scenario):
    Deployment.objects.filter(pk=scenario.good.pk).update(deployed_at=timezone.now() - timedelta(days=100))


def use_old_backup(scenario):
    breakages.use_restore(scenario, backup_age_hours=72)


def revoke_database_token(scenario):
    breakages.replace_token(scenario, "database")


@pytest.mark.parametrize(
    ("first_change", "second_change", "first_code", "second_code"),
    [
        (age_target, breakages.target_deleted_at_host, "target_stale", "no_target"),
        (breakages.approver_left, breakages.no_playbook, "no_approver", "no_playbook"),
        (breakages.approver_never_joined, breakages.approver_left, "approver_invited", "no_approver"),
        (use_old_backup, revoke_database_token, "old_backup", "credentials"),
    ],
)
def test_problem_stays_open_behind_a_later_one(scenario, first_change, second_change, first_code, second_code):
    breakages.use_playbook(scenario, ONLY_HOSTING)
    first_change(scenario)
    assert list_confirmed_codes(scenario) == {first_code}
    second_change(scenario)
    assert list_confirmed_codes(scenario) >= {first_code, second_code}


def test_expiry_warning_is_resolved_only_once_the_rejected_credentials_are_replaced(scenario):
    breakages.use_playbook(scenario)
    flags = breakages.get_connection(scenario, "flags")
    Connection.objects.filter(pk=flags.pk).update(credentials_expire_on=timezone.now().date() + timedelta(days=5))
    assert list_confirmed_codes(scenario) == {"credentials_expiry"}
    breakages.flags_token_revoked(scenario)
    assert list_confirmed_codes(scenario) == {"credentials_expiry", "credentials"}

    breakages.hosting_token_revoked(scenario)
    connections.update(flags, by=SYSTEM, credentials=scenario.outside.account(flags.provider)["credentials"])
    assert list_confirmed_codes(scenario) == {"credentials"}
