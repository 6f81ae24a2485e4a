"""Messages that the audit log claims arrive although real processes are killed."""

import pytest

from tests.faults.messages.campaign import run_campaign
from tests.faults.messages.scenarios import Action, CrashPoint, Scenario
from tests.faults.rig import WORKERS

pytestmark = pytest.mark.slow
LOST_ESCALATION = Scenario(Action.ESCALATION, CrashPoint.BEFORE_SIGNAL)


def test_escalation_survives_the_death_of_its_worker(tmp_path):
    result = run_campaign([LOST_ESCALATION], keep=tmp_path)
    assert result.violations == []
    assert result.killed[LOST_ESCALATION] in WORKERS
    assert result.event_counts["question.rung_reached"] == 1
