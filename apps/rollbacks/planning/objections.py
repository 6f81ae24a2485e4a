"""Applies the recommendation, which a higher app makes, to the pages and plans that offer a rollback."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace

from apps.core.hooks import RequiredHook
from apps.incidents.causes import get_present_failure
from apps.incidents.models import Incident
from apps.rollbacks.planning.recent_changes import RecentChanges, Suggestion, list_recent_changes

ObjectionFinder = Callable[[Incident, RecentChanges], Suggestion | None]

_objection_finder: RequiredHook[ObjectionFinder] = RequiredHook("objection finder")


def register_objection_finder(finder: ObjectionFinder) -> None:
    """Register the function that says what to do instead of a rollback. Call from `registrations.py`."""
    _objection_finder.set(finder)


def list_advised_changes(incident: Incident) -> RecentChanges:
    """Like `list_recent_changes`, but it suggests no rollback that the incident's next step advises against."""
    changes = list_recent_changes(incident.environment, get_present_failure(incident))
    objection = _objection_finder.get()(incident, changes)
    return replace(changes, suggestion=objection) if objection else changes
