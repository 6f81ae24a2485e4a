"""Stores and describes what the team's next actions at the host do to a rollback."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Sequence
from dataclasses import dataclass

from django.utils.text import capfirst, get_text_list

from apps.rollbacks.models import Finding
from apps.rollbacks.planning.plan_types import NextActionSpec, StepSpec
from rollback_portal.sdk.next_actions import Consequence, Effect, NextAction

NEXT_ACTION_FINDING_CODE = "next_action"
SUBJECTS = {
    NextAction.GIT_DEPLOY: "deploying from Git",
    NextAction.CLI_DEPLOY: "deploying from the command line",
    NextAction.SECRET_CHANGE: "changing a secret",
    NextAction.SCALE_UP: "scaling up",
}
SENTENCES = {  # in display order
    Effect.RESTORES_BAD_RELEASE: "After the rollback, {subject} restores the bad release.",
    Effect.FAILS: "After the rollback, {subject} fails.",
    Effect.REPLACES: "{subject} works as usual, so it can bring back the rolled-back code.",
    Effect.HELD: "{subject} does not change the live release.",
    Effect.KEEPS: "{subject} does not change the live code.",
    Effect.UNKNOWN: "The effect of {subject} is unknown.",
}


@dataclass(frozen=True)
class NextActionNote:
    """The next actions that have the same effect and advice."""

    actions: list[NextAction]
    effect: Effect
    advice: str

    @property
    def is_warning(self) -> bool:
        return self.effect.is_dangerous

    @property
    def text(self) -> str:
        subject = get_text_list([SUBJECTS[action] for action in self.actions], "or")
        sentence = capfirst(SENTENCES[self.effect].format(subject=subject))
        return f"{sentence} {self.advice}".strip()


def serialize_consequences(consequences: Iterable[Consequence]) -> list[NextActionSpec]:
    """Serialize, for the plan, how later actions such as deploying or scaling up would affect the rollback.

    Actions that the hosting provider does not offer are omitted.
    """
    return [
        {"action": str(consequence.action), "effect": str(consequence.effect), "advice": consequence.advice}
        for consequence in consequences
        if consequence.effect is not Effect.NOT_APPLICABLE
    ]


def describe_consequences(entries: Sequence[NextActionSpec]) -> list[NextActionNote]:
    """Merge the follow-up actions, such as deploying, that affect a rollback in the same way into one note each."""
    notes = []
    for effect in SENTENCES:  # in display order, warnings first
        actions_by_advice = defaultdict(list)
        for entry in entries:
            if entry["effect"] == effect:
                actions_by_advice[entry["advice"]].append(NextAction(entry["action"]))
        notes += [NextActionNote(actions, effect, advice) for advice, actions in actions_by_advice.items()]
    return notes


def list_next_action_notes(steps: Sequence[StepSpec]) -> list[NextActionNote]:
    """Return the notes of each connection role's last switch, which determines the state that the run leaves."""
    last_switches = {step["role"]: step for step in steps if step.get("serves_traffic")}
    return [note for step in last_switches.values() for note in describe_consequences(step.get("next_actions", []))]


def list_next_action_warnings(steps: Sequence[StepSpec]) -> list[Finding]:
    return [
        {"level": "warning", "code": NEXT_ACTION_FINDING_CODE, "text": note.text}
        for note in list_next_action_notes(steps)
        if note.is_warning
    ]
