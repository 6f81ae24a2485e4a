"""Helpers shared by `test_default_target.py` and related tests."""

from apps.deployments import events
from apps.deployments.models import Deployment
from apps.timeline.audit_log import SYSTEM, record_event


def fail_verification(deployment):
    Deployment.objects.filter(pk=deployment.pk).update(verification_state="failed")
    details = {"version": deployment.version, "service": "portal", "environment": "production", "reason": "Errors."}
    record_event(events.VERIFICATION_FAILED, deployment, by=SYSTEM, **details)
