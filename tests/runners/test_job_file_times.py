"""Which files count as written by a job's last run."""

from datetime import UTC, datetime
from types import SimpleNamespace

import pytest

from rollback_portal.runner.compose.job_volumes import _was_written_by


@pytest.mark.parametrize(
    ("modified_at", "is_written"),
    [
        pytest.param(99, False, id="before"),
        pytest.param(100, True, id="rounded down"),
        pytest.param(101, True, id="rounded up"),
        pytest.param(102, False, id="after"),
    ],
)
def test_file_time_is_matched_to_a_short_run_however_it_is_rounded(modified_at, is_written):
    started_at, finished_at = (datetime.fromtimestamp(seconds, UTC) for seconds in (100.6, 100.7))
    run = SimpleNamespace(started_at=started_at, finished_at=finished_at)
    assert _was_written_by(run, SimpleNamespace(modified_at=modified_at)) is is_written
