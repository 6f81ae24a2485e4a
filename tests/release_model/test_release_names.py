"""Without a hosting connection, a pipeline, the version endpoint and the gate each spell a release in their own way."""

from __future__ import annotations

import random
from dataclasses import dataclass
from datetime import timedelta

import pytest
from django.utils import timezone

from apps.readiness.deploy_gate import evaluate_gate
from apps.releases.tracking.live_sync import apply_url_report
from apps.releases.tracking.registration import register_deployment
from tests.deployments.conftest import ada, mavericks, production
from tests.release_model.team import compute_hash
from tests.releases.support.release_verdicts import _every_release_has_a_plan, eu

__all__ = ["_every_release_has_a_plan", "ada", "eu", "mavericks", "production"]

# Each is a format for `Build.spell`.
REGISTRATIONS = [
    ("v{number}", "{commit}"),
    ("v{number}", "{commit:.7}"),
    ("{number}", "{COMMIT:.10}"),
    ("{commit}", ""),
    ("{commit:.7}", ""),
    ("{commit:.7}", "{commit}"),
    ("{commit}", "{merge_commit}"),
    ("sha-{commit:.7}", ""),
]
COMMIT_NAMES = ["{commit}", "{commit:.7}", "{commit:.12}", "{COMMIT}", "sha-{commit:.8}"]
NUMBER_NAMES = ["{number}", "v{number}", "refs/tags/v{number}", "{number}+{commit:.7}", "v{number}-0-g{commit:.7}"]


@dataclass(frozen=True)
class Build:
    number: str
    commit: str

    def spell(self, template):
        merge_commit = compute_hash(self.commit)[:40]
        return template.format(
            number=self.number, commit=self.commit, COMMIT=self.commit.upper(), merge_commit=merge_commit
        )


def create_build(rng, minor):
    """One hash in 27 starts with seven digits, and so looks like a build number when abbreviated."""
    prefix = f"{rng.randrange(10**7):07}" if minor == 2 else f"{rng.randrange(16**6):06x}f"
    return Build(f"1.{minor}.0", prefix + compute_hash(prefix)[:33])


@pytest.mark.parametrize(("version", "commit"), REGISTRATIONS)
def test_each_release_has_one_deployment_and_one_verdict_under_every_name(production, eu, ada, version, commit):
    rng = random.Random(f"{version} {commit}")
    names = COMMIT_NAMES + (NUMBER_NAMES if "number" in version else [])
    served_name = rng.choice(names)

    def register(build):
        register_deployment(production, by=ada, version=build.spell(version), commit=build.spell(commit))

    def report(build):
        for delay in (0, 10):
            production.refresh_from_db()
            apply_url_report(production, build.spell(served_name), timezone.now() + timedelta(seconds=delay))

    builds = [create_build(rng, minor) for minor in range(4)]
    for count, build in enumerate(builds, start=1):
        for step in (register, report) if count % 2 else (report, register):
            step(build)
        production.refresh_from_db()
        assert production.deployments.count() == count, f"The endpoint reports {served_name}."
        assert production.live.version == build.spell(version)

    report(builds[1])  # the team rolls back by hand
    production.refresh_from_db()
    assert (production.deployments.count(), production.live.version) == (4, builds[1].spell(version))
    for environment in (production, eu):
        for build, should_pass in zip(builds[1:], (True, False, False), strict=True):
            for name in names:
                result = evaluate_gate(production.service, environment, build.spell(name))
                assert result.passes == should_pass, f"{build.spell(name)} in {environment}: {result.reasons}"
