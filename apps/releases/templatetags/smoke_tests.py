"""Shows a release's smoke tests, alone or beside those of a rollback target."""

from dataclasses import dataclass

from django import template
from django.utils import timezone

from apps.deployments.models import Deployment
from apps.health.models import SmokeTest
from apps.health.smoke_tests import describe_result, describe_test, filter_smoke_tests, select_results

register = template.Library()


@dataclass(frozen=True)
class SmokeTestRow:
    test: SmokeTest
    state: str
    text: str


@register.simple_tag
def smoke_test_rows(deployment: Deployment | None, target: Deployment | None) -> list[SmokeTestRow]:
    """Return a row for each test name. One query."""
    now = timezone.now()
    releases = list(dict.fromkeys(filter(None, (deployment, target))))
    tests = list(filter_smoke_tests(*(release.pk for release in releases)))
    results = {
        release: select_results([test for test in tests if test.live_period.deployment_id == release.pk])
        for release in releases
    }
    rows = []
    for name in sorted({name for by_name in results.values() for name in by_name}):
        test = next(by_name[name] for by_name in results.values() if name in by_name)
        if len(releases) == 1:
            text = describe_test(test, releases[0].version, now)
        else:
            predicates = [
                describe_result(by_name[name], release.version, now)
                if name in by_name
                else f"has no result on {release.version}"
                for release, by_name in results.items()
            ]
            text = f"{test.subject} {' and '.join(predicates)}. {test.other_cause}".strip()
        rows.append(SmokeTestRow(test, test.get_state(now), text))
    return rows
