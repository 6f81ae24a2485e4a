"""What an environment is for. Forms, programs, rules and queries read one list; a kind beyond it is production."""

from __future__ import annotations

from django.db.models import Q

from apps.approvals.rules.matching import OTHERS
from apps.approvals.rules.vocabulary import ENVIRONMENT_KINDS
from apps.timeline.exceptions import Unacceptable

_ELSEWHERE = rf"^\s*({'|'.join(sorted(OTHERS))})\s*$"


def kind_of(text: str) -> str:
    """Return the kind that a text names, however its letters are written. Raises Unacceptable with the list."""
    word = text.strip().lower()
    if word not in ENVIRONMENT_KINDS:
        known = f"{', '.join(ENVIRONMENT_KINDS[:-1])} or {ENVIRONMENT_KINDS[-1]}"
        raise Unacceptable(f"There is no kind of environment called “{text[:40]}”. Give {known}.", field="kind")
    return word


def elsewhere(path: str = "") -> Q:
    """Return what holds of rows that are not in production; `path` leads to the environment: "environment__"."""
    return Q(**{f"{path}kind__iregex": _ELSEWHERE})
