"""Helpers shared by `reporting/test_notifications.py` and related tests."""

from __future__ import annotations

from datetime import timedelta

from django.db.models import F

from apps.readiness.models import NotifiedCause, Problem


def advance(minutes):
    elapsed = timedelta(minutes=minutes)
    Problem.objects.update(state_since=F("state_since") - elapsed, first_seen_at=F("first_seen_at") - elapsed)
    NotifiedCause.objects.update(notified_at=F("notified_at") - elapsed)
