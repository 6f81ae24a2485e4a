"""The rows of the decision matrix as they are shown, with who must agree and what contradicts them. Reads only."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from functools import lru_cache
from typing import Any

from django.conf import settings
from django.urls import reverse

from apps.accounts.models import Organisation
from apps.approvals.requests.lifecycle import role_names
from apps.approvals.rules.evaluation import rules_in
from apps.approvals.rules.matching import Situation
from apps.approvals.rules.procedures import procedures_of
from apps.approvals.rules.seats import sentence
from apps.playbooks.definition.vocabulary import Way
from apps.playbooks.matrix.matrix import Row, clashes
from apps.playbooks.matrix.wording import WAYS, when


@dataclass(frozen=True)
class Line:
    """One row of the matrix as it is shown. `against` are the milder or stricter rows that can fit the same trouble."""

    row: Row
    when: str
    deed: str
    who: str
    against: tuple[Row, ...]

    @property
    def pk(self) -> str:
        """The row's place on the page, and its name for programs."""
        return self.row.pk


def lines_of(organisation: Organisation, shown: Sequence[Row], against: Mapping[Row, Sequence[Row]]) -> list[Line]:
    """Return some rows, each with who must agree, and what it contradicts by `contradictions` of the whole matrix."""
    who = _who_agrees(organisation, shown)
    return [Line(row, when(row.rule), WAYS[row.rule.choose], who[row], tuple(against.get(row, ()))) for row in shown]


@lru_cache(maxsize=32)  # it compares every two rows
def contradictions(rows: tuple[Row, ...]) -> Mapping[Row, Sequence[Row]]:
    """Return the milder or stricter rows that can fit the same trouble, by row."""
    against: dict[Row, list[Row]] = defaultdict(list)
    for clash in clashes(rows):
        against[clash.one].append(clash.other)
        against[clash.other].append(clash.one)
    return against


def words_of(row: Row) -> str:
    """Return the words by which people look for a row."""
    rule = row.rule
    return f"{rule.severity} {rule.issue} {when(rule)} {WAYS[rule.choose]} {row.playbook} {row.slug}"


def line_as_json(line: Line) -> dict[str, Any]:
    """Return what programs see of a row."""
    rule = line.row.rule
    return {
        "severity": rule.severity or None,
        "issue": rule.issue,
        "wrong": list(rule.wrong),
        "above_percent": rule.above_percent,
        "up_to_percent": rule.up_to_percent,
        "fix_above_minutes": rule.fix_above_minutes,
        "no_workaround": rule.no_workaround,
        "choose": rule.choose,
        "respond_minutes": rule.respond_minutes,
        "who_agrees": line.who,
        "playbook": line.row.slug,
        "line": rule.line,
        "clashes_with": [{"playbook": other.slug, "line": other.rule.line} for other in line.against],
        "html_url": f"{settings.BASE_URL}{reverse('playbooks:matrix')}?at={line.pk}#{line.pk}",
    }


def _who_agrees(organisation: Organisation, rows: Sequence[Row]) -> dict[Row, str]:
    """Return who must agree to what each row advises. Only a playbook is agreed to; a fix is when it goes out."""
    procedures = {one.slug: one for one in procedures_of(organisation.pk)}
    asking = [row for row in rows if row.rule.choose == Way.THIS]
    situations = [
        (
            Situation("rollback.start", row.rule.severity, row.slug, impacts=procedures[row.slug].impacts()),
            procedures[row.slug].own(row.rule.severity),
        )
        for row in asking
    ]
    names = role_names(organisation.pk)
    rulings = rules_in(organisation.pk, situations)
    said = {row: sentence(ruling.demand, names) for row, ruling in zip(asking, rulings, strict=True)}
    return {row: said.get(row, "") for row in rows}
