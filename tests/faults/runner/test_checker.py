"""Each runner check reports its own violation, and accepts what the product allows."""

from dataclasses import replace

import pytest

from tests.faults.runner.campaign import PORTAL_FAULTS, plan_batches
from tests.faults.runner.checker import RunEvidence, find_violations
from tests.faults.runner.execution import RUNNER_FAULTS
from tests.faults.runner.proxy import Point
from tests.faults.runner.site import GOOD_RELEASE, ScriptExecution

EXECUTION = ScriptExecution(started_at=20, release=GOOD_RELEASE, is_complete=True)
TWO_EXECUTIONS = [EXECUTION, replace(EXECUTION, started_at=40)]
LATE_SUCCESS = {"attempts": [(18, "reconciled_applied")], "step_reports": [(30, "unknown", "No response.")]}
SUCCESSFUL_RUN = RunEvidence(
    "shop", [EXECUTION], grant_request_times=[19], approved_at=10, attempts=[(18, "succeeded")], run_state="succeeded"
)


@pytest.mark.parametrize(
    ("changes", "expected_checks"),
    [
        ({}, []),
        ({"executions": TWO_EXECUTIONS}, ["V23"]),
        ({"executions": TWO_EXECUTIONS, "retry_times": [15]}, ["V23"]),
        ({"executions": TWO_EXECUTIONS, "retry_times": [30]}, []),
        ({"approved_at": 21}, ["V24"]),
        ({"grant_request_times": []}, ["V24"]),
        ({"frozen_at": 17}, ["V24"]),
        ({"frozen_at": 5, "grant_request_times": [4]}, ["V24"]),
        ({"frozen_at": 19.5}, []),
        ({"executions": [replace(EXECUTION, release="v1.0; true")]}, ["V25"]),
        ({"disallowed_at": 19}, ["V25"]),
        ({"attempts": [(18, "not_sent"), (30, "succeeded")]}, ["V26"]),
        ({"attempts": [(12, "not_sent"), (18, "succeeded")]}, []),
        ({"step_reports": [(30, "unknown", "Nothing was changed.")]}, ["V26"]),
        ({"executions": []}, ["V27"]),
        ({"executions": [replace(EXECUTION, is_complete=False)]}, ["V27"]),
        (LATE_SUCCESS, []),
        (LATE_SUCCESS | {"executions": TWO_EXECUTIONS}, ["V23"]),
        (LATE_SUCCESS | {"attempts": [(18, "rejected")]}, ["V26"]),
        (LATE_SUCCESS | {"executions": [replace(EXECUTION, is_complete=False)], "run_state": "paused"}, ["V27"]),
        ({"harness_error": "Timed out."}, ["harness"]),
    ],
)
def test_checks(changes, expected_checks):
    assert [violation.check for violation in find_violations(replace(SUCCESSFUL_RUN, **changes))] == expected_checks


def test_default_campaign_injects_each_fault_alone_at_every_point():
    batches = plan_batches(200, seed=1)
    injections = {(case.point, case.fault, *batch.portal_faults) for batch in batches for case in batch.cases}
    assert injections >= {(point, fault) for point in Point for fault in RUNNER_FAULTS}
    assert injections >= {(point, None, fault) for point in Point for fault in PORTAL_FAULTS}
    assert batches == plan_batches(200, seed=1)
