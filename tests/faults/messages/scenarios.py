"""The scenarios of the message campaign: an action that claims messages, and the point at which a process dies."""

from __future__ import annotations

from enum import Enum, StrEnum
from typing import NamedTuple


class CrashPoint(StrEnum):
    BEFORE_SIGNAL = "before_signal"  # the event is committed, and the post-commit signal is lost
    IN_HANDLER = "in_handler"
    AFTER_CLAIM = "after_claim"
    AFTER_SEND = "after_send"

    def get_file_name(self, event_kind: str) -> str:
        """Return the name of the file that arms this crash point for one kind of event."""
        return f"{self}.{event_kind}"


class SeededBug(StrEnum):
    CURSOR_BEFORE_HANDLER = "cursor-before-handler"
    DELIVERED_BEFORE_SEND = "delivered-before-send"


class Action(Enum):
    REQUEST = "request"
    REMINDER = "reminder"
    ESCALATION = "escalation"
    ON_CALL_PAGE = "on-call page"
    EXTERNAL_PAGE = "external page"
    UPDATE = "update"
    RUN = "run"


EVENT_KINDS = {
    Action.REQUEST: "question.asked",
    Action.REMINDER: "question.asked_again",
    Action.ESCALATION: "question.rung_reached",
    Action.ON_CALL_PAGE: "page.routed",
    Action.EXTERNAL_PAGE: "page.routed",
    Action.UPDATE: "update.posted",
    Action.RUN: "rollback.succeeded",
}


class Scenario(NamedTuple):
    action: Action
    crash_point: CrashPoint


# A page is queued in the transaction that records it, so no handler lies between the two.
_HANDLED_ACTIONS = (Action.REQUEST, Action.REMINDER, Action.ESCALATION, Action.UPDATE, Action.RUN)
_SENT_ACTIONS = (Action.REQUEST, Action.ON_CALL_PAGE, Action.EXTERNAL_PAGE, Action.UPDATE, Action.RUN)
ALL_SCENARIOS = (
    *(Scenario(action, CrashPoint.BEFORE_SIGNAL) for action in Action),
    *(Scenario(action, CrashPoint.IN_HANDLER) for action in _HANDLED_ACTIONS),
    *(Scenario(action, point) for point in (CrashPoint.AFTER_CLAIM, CrashPoint.AFTER_SEND) for action in _SENT_ACTIONS),
)
