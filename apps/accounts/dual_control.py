"""Changes that loosen who must agree wait until one more person has agreed; the approvals app asks that person.

A deed that may loosen something says so by `agreement_needed` and does nothing while it waits. Once somebody has
agreed, `DEEDS` does it again, by the person who wanted it.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any

from django.db.models import Model

from apps.accounts.models import Person
from apps.accounts.permission_codes import ADMINISTER, APPROVE, APPROVE_DESTRUCTION, APPROVE_RESTORES, FREEZE, PROPOSE
from apps.timeline.audit_log import SYSTEM
from apps.timeline.exceptions import Forbidden

# Whoever has one of these takes part in a change of production, or decides who does.
GUARDED = frozenset({PROPOSE, APPROVE, APPROVE_RESTORES, APPROVE_DESTRUCTION, FREEZE, ADMINISTER})


@dataclass(frozen=True)
class Loosening:
    """A deed that loosens a control of `subject`: its name in `DEEDS`, with what it is done (as JSON), and in words.

    `opens` are the rights that somebody gains by it, or whose guard becomes weaker; `detail` is what one has to read
    before agreeing, if the title does not say it all. `involved` are those who do not agree to it alone: id → why.
    """

    deed: str
    subject: Model
    title: str
    arguments: Mapping[str, Any]
    opens: frozenset[str]
    detail: str = ""
    involved: Mapping[str, str] = field(default_factory=dict)


@dataclass(frozen=True)
class Waiting:
    """One more person was asked about a deed, and it is not done yet."""

    title: str
    url: str
    who: str

    @property
    def sentence(self) -> str:
        """What to tell whoever wanted it."""
        return f"Not changed yet: {self.title}. One more person has to approve: {self.who}."


Ask = Callable[[Loosening, Person], "Waiting | None"]
Find = Callable[[Sequence[Model]], list[Waiting]]
DEEDS: dict[str, Callable[[Any, Mapping[str, Any]], Any]] = {}  # called with the person who wanted it
_asked_by: list[tuple[Ask, Find]] = []


def agreement_comes_from(ask: Ask, find: Find) -> None:
    """Register who asks one more person, and who knows what waits. Called once, from an app's ready()."""
    _asked_by[:] = [(ask, find)]


def when_agreed(deed: str, do: Callable[[Any, Mapping[str, Any]], Any]) -> None:
    """Register how a deed is done once somebody else has agreed to it. Called from an app's ready()."""
    DEEDS[deed] = do


def agreement_needed(loosening: Loosening, *, by: Any) -> Waiting | None:
    """Ask one more person, where there is one; None says that the deed may be done now.

    What the product does itself (commands, the demo, a sign-in service's groups) asks nobody. Raises Forbidden for a
    service, behind which nobody stands who could be the first of two.
    """
    if by is SYSTEM or not loosening.opens & GUARDED:
        return None
    if not isinstance(by, Person):
        raise Forbidden(
            f"{loosening.title}: only a person can ask for that, and one more has to approve. Nothing was done."
        )
    return next((ask(loosening, by) for ask, _ in _asked_by), None)


def waiting_about(*subjects: Model) -> list[Waiting]:
    """Return what was asked about these things and is not done yet."""
    return [waiting for _, find in _asked_by for waiting in find(subjects)]


def waits_as_json(*subjects: Model) -> list[dict[str, str]]:
    """Return what waits about these things, as programs read it."""
    return [{"title": one.title, "who": one.who, "html_url": one.url} for one in waiting_about(*subjects)]
