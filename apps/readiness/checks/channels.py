"""The result of a check that relies on a failing notification channel."""

from django.urls import reverse

from apps.notifications.models import ChannelFailure
from apps.readiness.fixes import Fix, FixAction
from apps.readiness.results import CheckName, CheckResult, ReadinessState


def build_channel_result(name: CheckName, consequence: str, failure: ChannelFailure) -> CheckResult:
    """Return an at-risk result. It is never worse, because a rollback or its fix needs no notification."""
    url = reverse("communications:channel_failures", fragment=f"test-{failure.pk}")
    fix = Fix(failure.remedy, url, FixAction.TEST_CHANNEL)
    cause = f"channel_failing:{failure.key[:32]}"  # unlike the ID, the key is the same if the failure recurs
    return CheckResult(name, ReadinessState.AT_RISK, f"{consequence} {failure.summary}", cause, fix)
