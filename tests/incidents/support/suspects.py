"""Ranks suspects without declaring an incident."""

from django.utils import timezone

from apps.incidents.causes import rank_suspects
from apps.incidents.models import Incident


def rank_suspects_at(environment, started_at):
    """Return the suspects of an incident that is declared now, and started at that time."""
    return rank_suspects(Incident(environment=environment, started_at=started_at, declared_at=timezone.now()))
