"""Health checks of an installation, reported as human-readable findings."""

from apps.portal.monitoring.doctor.checks import run_checks
from apps.portal.monitoring.doctor.findings import ERROR, OK, WARNING, Finding
