"""Shows a release's smoke tests, alone or beside those of a rollback target."""

from collections.abc import Iterable

from django import template

from apps.deployments.models import Environment
from apps.health.models import SmokeTest
from apps.releases.verification.smoke_history import compare_smoke_tests, list_release_tests

register = template.Library()
register.simple_tag(compare_smoke_tests, name="smoke_test_rows")


@register.simple_tag
def live_smoke_tests(environments: Iterable[Environment]) -> list[SmokeTest]:
    return list_release_tests(*(row.live for row in environments if row.live))
