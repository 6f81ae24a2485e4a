"""Models for readiness results, gate overrides and the problems that were notified."""

from apps.readiness.models.notifications import NotifiedCause, Problem
from apps.readiness.models.readiness import EnvironmentReadiness, GateOverride
