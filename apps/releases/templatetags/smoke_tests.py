"""Shows a release's smoke tests, alone or beside those of a rollback target."""

from django import template

from apps.releases.verification.smoke_history import compare_smoke_tests

register = template.Library()
register.simple_tag(compare_smoke_tests, name="smoke_test_rows")
