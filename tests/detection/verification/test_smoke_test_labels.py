"""The label and the sentence that compare a smoke test's results on two releases."""

import pytest

from apps.releases.verification import compare_smoke_tests
from tests.detection.support.smoke_tests import report


@pytest.fixture
def release(team, verified_release):
    """v2, which replaces a release whose test passed."""
    report(team, verified_release, 0)
    return team.deploy("v2")


def test_comparison_passes_only_if_both_releases_passed(team, verified_release, release):
    (row,) = compare_smoke_tests(release, verified_release)
    assert (row.state, row.test_release) == ("no_result", "v1")
    assert row.text == "The smoke test has no result on v2 and passed on v1."
    report(team, release, 0)
    assert [row.state for row in compare_smoke_tests(release, verified_release)] == ["passed"]


def test_comparison_shows_a_failure_of_the_target(team, release):
    report(team, release, 1, 1)
    fix = team.deploy("v3")
    report(team, fix, 0)
    (row,) = compare_smoke_tests(fix, release)
    assert (row.state, row.test_release) == ("failed", "v2")


@pytest.mark.parametrize(
    ("is_configuration_change", "names"),
    [(True, ("changed configuration", "earlier configuration")), (False, ("later deployment", "earlier deployment"))],
)
def test_comparison_tells_two_deployments_of_one_version_apart(team, verified_release, is_configuration_change, names):
    report(team, verified_release, 0)
    again = team.deploy("v1")
    again.is_configuration_change = is_configuration_change
    (row,) = compare_smoke_tests(again, verified_release)
    assert row.text == f"The smoke test has no result on v1 ({names[0]}) and passed on v1 ({names[1]})."
