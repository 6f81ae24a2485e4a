"""What a playbook says to those who choose, read and keep it, as immutable values. Nothing here is carried out."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any

from apps.playbooks.definition.vocabulary import Audience, DataLoss, Level, Reach, Way, Wrong


@dataclass(frozen=True)
class Link:
    """Something to read beside the playbook: another playbook by its slug, an address, or only a title."""

    title: str
    url: str = ""
    playbook: str = ""


@dataclass(frozen=True)
class Contact:
    """Whom to call, and what for. `role` is one of the organisation's; a vendor has none."""

    name: str
    role: str = ""
    reason: str = ""
    phone: str = ""
    email: str = ""
    url: str = ""


@dataclass(frozen=True)
class Recovery:
    """What the playbook costs and gives, so that it can be compared with others."""

    usual_minutes: int | None = None
    downtime_minutes: int | None = None
    reach: Reach = Reach.APPLICATION
    data_loss: DataLoss = DataLoss.NEVER
    impact: str = ""
    best_for: str = ""


@dataclass(frozen=True)
class DecisionRule:
    """One row of the organisation's decision matrix: an issue, when it counts, and what to do then.

    Empty `wrong` means whatever is wrong. The shares are of all users in percent: more than `above_percent`, at most
    `up_to_percent`. `fix_above_minutes` counts where a fix would take longer than that, `no_workaround` only while
    people cannot do their work another way. `line` is where the rule begins; it is not part of the content.
    """

    issue: str
    wrong: tuple[Wrong, ...] = ()
    above_percent: float | int | None = None
    up_to_percent: float | int | None = None
    fix_above_minutes: int | None = None
    no_workaround: bool = False
    severity: str = ""
    choose: Way = Way.THIS
    respond_minutes: int | None = None
    line: int | None = field(default=None, compare=False)


@dataclass(frozen=True)
class Trigger:
    """When to think of this playbook: a sentence, or a signal that is too high.

    `above` is the number itself, `above_usual_percent` how much more than usual. It has to stay so `for_minutes`, or is
    counted `within_minutes`. `use` is `<connection role>.<check>`, where the number can be read, asked with
    `parameters`. A check that answers yes or no is too high while it fails.
    """

    text: str = ""
    signal: str = ""
    above: float | int | None = None
    above_usual_percent: float | int | None = None
    for_minutes: int | None = None
    within_minutes: int | None = None
    level: Level | None = None
    use: str = ""
    parameters: Mapping[str, Any] = field(default_factory=dict, hash=False)


@dataclass(frozen=True)
class Targets:
    """Within how many minutes the team wants to have noticed, decided, gone back and closed."""

    notice_minutes: int | None = None
    decide_minutes: int | None = None
    recover_minutes: int | None = None
    close_minutes: int | None = None


@dataclass(frozen=True)
class ChecklistItem:
    """One thing to tick. Due times count from the end of the run.

    `proven_by` names a step of the run: where that has succeeded, nobody has to look again and the item is left out.
    """

    id: str
    text: str
    role: str = ""
    due_minutes: int | None = None
    due_business_days: int | None = None
    proven_by: str = ""


@dataclass(frozen=True)
class Checklist:
    """Things to tick `before` the run starts, `during` it or `after` it."""

    title: str
    when: str = "after"
    items: tuple[ChecklistItem, ...] = ()


@dataclass(frozen=True)
class Message:
    """A text for people, with placeholders filled when it is sent."""

    name: str
    audience: Audience
    text: str
    channel: str = ""
    subject: str = ""


@dataclass(frozen=True)
class Fits:
    """For whom a playbook is written; a shipped one is published only there. Empty means for everybody."""

    organisations: tuple[str, ...] = ()
    services: tuple[str, ...] = ()

    def is_for(self, service: str) -> bool:
        """Say whether it names this service, by its slug, or none."""
        return not self.services or service in self.services


EVERYWHERE = Fits()
