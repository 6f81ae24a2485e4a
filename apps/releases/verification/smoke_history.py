"""Selects the smoke test results that stand for a deployment, from all runs on its release in its environment.

A failure outlasts the deployment on which it occurred, until the test passes or a user marks the release as known good.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from datetime import datetime

from django.db.models import Q
from django.utils import timezone

from apps.deployments.models import Deployment
from apps.health.models import SmokeTest, SmokeTestState
from apps.health.smoke_tests import describe_result, describe_test, select_results
from apps.releases.targets.eligibility import find_marked_good_time
from apps.releases.tracking.configuration import compare_deployments

STATES_WORST_FIRST = (
    SmokeTestState.FAILED,
    SmokeTestState.NO_RESULT,
    SmokeTestState.DISCARDED,
    SmokeTestState.RUNNING,
    SmokeTestState.PASSED,
)


@dataclass(frozen=True)
class SmokeTestRow:
    """One test on one or two releases. `state` is the worst of their results, so a pass applies to each."""

    test: SmokeTest  # the run with the worst result
    state: str
    text: str
    test_release: str = ""  # the release on which `test` ran, if there are two

    @property
    def has_failure(self) -> bool:
        return self.state == SmokeTestState.FAILED


def list_release_tests(*deployments: Deployment) -> list[SmokeTest]:
    """Return the tests of each deployment's release in its environment, oldest first. One query."""
    matches = Q(pk__in=[])
    for row in deployments:
        matches |= Q(live_period__deployment=row)
        if row.release_id:
            matches |= Q(live_period__environment=row.environment_id, live_period__deployment__release=row.release_id)
    tests = SmokeTest.objects.filter(matches).select_related("live_period__deployment")
    return list(tests.order_by("started_at", "pk"))


def select_standing_results(deployment: Deployment, tests: Sequence[SmokeTest]) -> dict[str, SmokeTest]:
    """Return the run that stands for each name. No query, unless a release that was deployed twice has a failure.

    Another deployment's pass only clears a failure. It does not stand in for a run that gave no result.
    """
    own = [test for test in tests if test.live_period.deployment_id == deployment.pk]
    others = [
        test
        for test in tests
        if test.live_period.environment_id == deployment.environment_id
        and deployment.has_same_release(test.live_period.deployment)
    ]
    results = select_results(own)
    if not others or not any(test.counts_against_release for test in (*own, *others)):
        return results
    applicable = {*own, *_select_applicable(deployment, own, others)}
    for name, test in select_results([test for test in tests if test in applicable]).items():
        if test.counts_against_release or (name in results and results[name].counts_against_release):
            results[name] = test
    return dict(sorted(results.items()))


def load_standing_results(deployment: Deployment) -> dict[str, SmokeTest]:
    return select_standing_results(deployment, list_release_tests(deployment))


def _select_applicable(
    deployment: Deployment, own: Sequence[SmokeTest], others: Sequence[SmokeTest]
) -> list[SmokeTest]:
    """Return the passes and failures of the release's other deployments that apply to this one."""
    marked_good_at = find_marked_good_time(deployment)
    passes = [test for test in (*own, *others) if test.state == SmokeTestState.PASSED]
    failures = [
        test
        for test in others
        if test.counts_against_release
        and not (marked_good_at and test.finished_at and test.finished_at <= marked_good_at)
    ]
    reconfigured = {
        other
        for other in {test.live_period.deployment for test in others}
        if compare_deployments(other, deployment).is_configuration_changed
    }
    applicable = [test for test in (*passes, *failures) if test.live_period.deployment not in reconfigured]

    # A failure with another configuration applies only while the build may be at fault: it had not run well before,
    # and the test has passed neither since nor with this configuration.
    passed_names = {test.name for test in applicable if test.state == SmokeTestState.PASSED}
    unproven = [test for test in failures if not test.live_period.deployment.has_proven_build]
    results = select_results(sorted([*passes, *unproven], key=lambda test: test.started_at)).values()
    return applicable + [test for test in results if test.counts_against_release and test.name not in passed_names]


def compare_smoke_tests(
    deployment: Deployment | None, target: Deployment | None, tests: Sequence[SmokeTest] | None = None
) -> list[SmokeTestRow]:
    """Return a row for each test name. Pass `tests` if `list_release_tests` has loaded them."""
    now = timezone.now()
    releases = list(dict.fromkeys(filter(None, (deployment, target))))
    if tests is None:
        tests = list_release_tests(*releases)
    results = {release: select_standing_results(release, tests) for release in releases}
    test_names = sorted({name for by_name in results.values() for name in by_name})
    if deployment and target and deployment != target:
        release_names = {deployment: deployment.get_name_beside(target), target: target.get_name_beside(deployment)}
        return [
            _compare_runs({release_names[release]: results[release].get(name) for release in releases}, now)
            for name in test_names
        ]
    return [
        SmokeTestRow(test, test.get_state(now), describe_test(test, release.version, now))
        for release, by_name in results.items()
        for test in by_name.values()
    ]


def _compare_runs(runs_by_release: dict[str, SmokeTest | None], now: datetime) -> SmokeTestRow:
    runs = {release: run for release, run in runs_by_release.items() if run}
    worst_release = min(runs, key=lambda release: STATES_WORST_FIRST.index(runs[release].get_state(now)))
    test = runs[worst_release]
    states = [run.get_state(now) if run else SmokeTestState.NO_RESULT for run in runs_by_release.values()]
    predicates = [
        describe_result(run, release, now) if run else f"has no result on {release}"
        for release, run in runs_by_release.items()
    ]
    text = f"{test.subject} {' and '.join(predicates)}. {test.other_cause}".strip()
    return SmokeTestRow(test, min(states, key=STATES_WORST_FIRST.index), text, worst_release)
