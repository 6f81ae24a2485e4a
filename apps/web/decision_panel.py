"""The content of a decision panel: a recommendation, a proposal, an approval or a waiting step.

`parts/_decision_panel.html` renders it. All text is plain, and names in backticks are shown as code.
"""

from __future__ import annotations

from dataclasses import dataclass, replace
from datetime import datetime
from enum import IntEnum
from typing import Literal

from rollback_portal.text import format_count


@dataclass(frozen=True)
class Link:
    label: str
    url: str


@dataclass(frozen=True)
class Status:
    """A state, as the `mark` tag takes it."""

    state: str
    kind: str
    label: str = ""


@dataclass(frozen=True)
class Deadline:
    at: datetime
    label: str = "Due in"
    is_overdue: bool = False  # an earlier deadline has passed


@dataclass(frozen=True, kw_only=True)
class Header:
    icon: str
    title: str
    caption: str = ""
    at: datetime | None = None  # follows the caption, as in "Requested by Priya Nair at 07:01"
    reference: Link | None = None
    deadline: Deadline | None = None
    link: Link | None = None  # shown if there is no deadline


@dataclass(frozen=True)
class Signal:
    """A failing signal. `before` is empty if it was not measured."""

    name: str
    before: str
    now: str


@dataclass(frozen=True, kw_only=True)
class Why:
    """The trigger that fired as `headline`, or a requester's own words as `detail` alone."""

    headline: str = ""
    detail: str = ""
    signals: tuple[Signal, ...] = ()  # worst first


@dataclass(frozen=True, kw_only=True)
class Transition:
    """One change from `source` to `target`. Without a source, only the target is shown."""

    target: str
    source: str = ""
    subject: str = ""  # a flag or an environment, if the title does not say what changes
    status: Status | None = None  # of the target
    note: str = ""
    kind: str = ""  # of the planned effect, for `data-planned-effect`


@dataclass(frozen=True)
class Facet:
    text: str
    tone: Literal["normal", "muted", "warning"] = "normal"


UNKNOWN = Facet("Unknown")
NO_CHANGE = Facet("No change", "muted")


@dataclass(frozen=True, kw_only=True)
class Facets:
    """What happens to each part of an environment. Use `NO_CHANGE` only where that is known.

    A part that is None is left out, such as flags without a flag provider.
    """

    code: Facet | None = None
    variables: Facet | None = None
    database: Facet | None = UNKNOWN
    flags: Facet | None = None

    @property
    def rows(self) -> tuple[tuple[str, str, Facet], ...]:
        """The label, icon and value of each facet."""
        rows = (
            ("Code", "code", self.code),
            ("Variables", "key-round", self.variables),
            ("Database", "database", self.database),
            ("Flags", "flag", self.flags),
        )
        return tuple((label, icon, facet) for label, icon, facet in rows if facet)


@dataclass(frozen=True)
class ChangeDetail:
    """One line about a lesser change, such as the flags that a rollback also turns off."""

    kind: str  # of the planned effect, for `data-planned-effect`
    text: str


@dataclass(frozen=True, kw_only=True)
class Changes:
    transitions: tuple[Transition, ...] = ()
    facets: Facets | None = None
    details: tuple[ChangeDetail, ...] = ()
    link: Link | None = None  # to the plan's steps
    duration: str = ""  # of those steps; follows the link's label where there is room


class RiskRank(IntEnum):
    """The order of risks, worst first."""

    BLOCKER = 0
    DATA_LOSS = 1
    IRREVERSIBLE = 2
    DOWNTIME = 3
    WARNING = 4
    NOTE = 5


@dataclass(frozen=True)
class Risk:
    rank: RiskRank
    headline: str = ""
    detail: str = ""
    accept_value: str = ""  # what its `accepts` checkbox submits, if approval requires accepting it
    link: Link | None = None
    code: str = ""  # for `data-risk`

    @property
    def is_blocker(self) -> bool:
        return self.rank is RiskRank.BLOCKER

    @property
    def is_data_loss(self) -> bool:
        return self.rank is RiskRank.DATA_LOSS

    @property
    def is_note(self) -> bool:
        return self.rank is RiskRank.NOTE

    @property
    def is_severe(self) -> bool:
        """Whether it is highlighted: it must be accepted, loses data or cannot be undone."""
        return bool(self.accept_value) or self.rank in (RiskRank.DATA_LOSS, RiskRank.IRREVERSIBLE)


@dataclass(frozen=True)
class Risks:
    """Risks in any order. The properties rank them, and keep the given order within a rank."""

    items: tuple[Risk, ...] = ()
    summary: str = ""  # follows them, such as "The plan lists no data loss."
    accept_verb: str = ""  # such as "approve", if this reader gets the checkboxes
    accepted: frozenset[str] = frozenset()  # what a refused submission had checked
    is_partial: bool = False  # the full plan is not known yet, and can add to them

    @property
    def ranked(self) -> list[Risk]:
        return sorted(self.items, key=lambda risk: risk.rank)

    @property
    def blockers(self) -> list[Risk]:
        return [risk for risk in self.items if risk.is_blocker]

    @property
    def severe(self) -> list[Risk]:
        return [risk for risk in self.ranked if risk.is_severe]

    @property
    def others(self) -> list[Risk]:
        return [risk for risk in self.ranked if not risk.is_severe and not risk.is_blocker]

    @property
    def severe_heading(self) -> str:
        """The heading of the severe risks, such as "Accept 2 data losses to approve"."""
        # An approver of a coordinated rollback accepts only the risks of the environments that they decide for.
        to_accept = [risk for risk in self.items if risk.accept_value and self.accept_verb]
        counted = to_accept or [risk for risk in self.items if risk.accept_value or risk.rank is RiskRank.DATA_LOSS]
        loss_count = sum(risk.rank is RiskRank.DATA_LOSS for risk in counted)
        counts = []
        if loss_count:
            counts.append(format_count(loss_count, "data loss", "data losses"))
        if len(counted) > loss_count:
            counts.append(format_count(len(counted) - loss_count, "risk"))
        text = " and ".join(counts) or "Cannot be undone"
        if counts and self.is_partial and not to_accept:
            return f"At least {text}"
        return f"Accept {text} to {self.accept_verb}" if to_accept else text


@dataclass(frozen=True)
class Action:
    """A button. With none of `url`, `post_url` and `dialog_id`, it submits the form that the panel is in."""

    label: str
    url: str = ""  # a link
    post_url: str = ""  # posts a form of its own, without the panel's fields
    dialog_id: str = ""  # opens a dialog
    name: str = ""
    value: str = ""
    icon: str = ""
    hook: str = ""  # the name of a `data-` attribute, such as "dialog-link"
    is_disabled: bool = False  # the panel's note gives the reason


@dataclass(frozen=True)
class PanelForm:
    url: str
    hidden_fields: tuple[tuple[str, str], ...] = ()


@dataclass(frozen=True, kw_only=True)
class DecisionPanel:
    """A part that is None is left out."""

    id: str  # prefixes the IDs of its elements, so it must be stable and unique on the page
    header: Header
    why: Why | None = None
    changes: Changes | None = None
    risks: Risks | None = None
    note: str = ""
    secondary: tuple[Action, ...] = ()
    primary: Action | None = None
    form: PanelForm | None = None  # None if nothing is submitted, or if the page's own form contains the panel
    return_url: str = ""  # where its forms redirect to

    def without_actions(self, reason: str) -> DecisionPanel:
        """Return the panel for a viewer who may not act on it."""
        return replace(self, primary=None, secondary=(), note=f"{self.note} {reason}".strip())

    @property
    def post_actions(self) -> list[Action]:
        return [action for action in (*self.secondary, self.primary) if action and action.post_url]
