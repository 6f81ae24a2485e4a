"""Messages that the audit log claims arrive although real processes are killed."""

import pytest

from tests.faults.messages.campaign import run_campaign
from tests.faults.messages.scenarios import ALL_SCENARIOS, EVENT_KINDS, Action, CrashPoint, Scenario, SeededBug
from tests.faults.rig import WORKERS

pytestmark = pytest.mark.slow
LOST_ESCALATION = Scenario(Action.ESCALATION, CrashPoint.BEFORE_SIGNAL)


def test_escalation_survives_the_death_of_its_worker(tmp_path):
    result = run_campaign([LOST_ESCALATION], keep=tmp_path)
    assert result.violations == []
    assert result.killed[LOST_ESCALATION] in WORKERS
    assert result.event_counts["question.rung_reached"] == 1


def test_no_message_is_lost_at_any_crash_point(tmp_path):
    result = run_campaign(ALL_SCENARIOS, keep=tmp_path)
    assert result.violations == []
    assert result.killed[Scenario(Action.REQUEST, CrashPoint.BEFORE_SIGNAL)] == "web"
    # "notice.given_up" is for the mailbox that rejects everything.
    assert {*EVENT_KINDS.values(), "subscribers.mailed", "notice.delivered", "notice.given_up"} <= set(
        result.event_counts
    )


@pytest.mark.parametrize(
    ("bug", "scenario"),
    [
        (SeededBug.CURSOR_BEFORE_HANDLER, Scenario(Action.REMINDER, CrashPoint.IN_HANDLER)),
        (SeededBug.DELIVERED_BEFORE_SEND, Scenario(Action.ON_CALL_PAGE, CrashPoint.AFTER_CLAIM)),
    ],
)
def test_seeded_bug_is_detected(tmp_path, bug, scenario):
    result = run_campaign([scenario], [bug], keep=tmp_path)
    lost_kinds = {violation.subject.split()[-1] for violation in result.violations if violation.check == "V28"}
    assert EVENT_KINDS[scenario.action] in lost_kinds
