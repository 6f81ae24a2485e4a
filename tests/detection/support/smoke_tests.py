"""Reports smoke tests under the fake clock of a verification `team`."""

from datetime import timedelta

from apps.core.clock import frozen_at
from apps.releases.targets import get_eligibility
from apps.releases.verification.smoke_reports import finish_smoke_test, start_smoke_test


def start(team, release, name=""):
    team.now += timedelta(seconds=1)
    with frozen_at(team.now):
        return start_smoke_test(release, by=team.admin, timeout=timedelta(minutes=2), name=name)


def finish(team, test, *exit_codes):
    team.now += timedelta(seconds=1)
    with frozen_at(team.now):
        return finish_smoke_test(test, by=team.admin, exit_codes=exit_codes, duration_seconds=1)


def report(team, release, *exit_codes, name=""):
    finish(team, start(team, release, name), *exit_codes)
    release.refresh_from_db()
    return get_eligibility(release).status
