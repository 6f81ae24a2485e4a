"""Accuracy audit of stuck, failed and cancelled runs: what they report matches the state of the providers."""

from __future__ import annotations

from typing import Any

import pytest

from apps.rollbacks.models import Rollback
from tests.html import compact_html
from tests.rollbacks.conftest import Scenario, scenario  # noqa: F401 - fixtures
from tests.rollbacks.faulty_runs import cancel
from tests.rollbacks.responses import serialize_rollback
from tests.rollbacks.support.changes import CACHE, DEPLOY, FAILING_CHECK, FLAG_NAMES, FLAGS, logged_loss, start
from tests.support.clients import sign_in
from tests.truth.audit import Audit
from tests.truth.run_claims import collect_run_claims

CASES = {
    "rejected after a change": ({"kind": "status", "slug": "vercel", "status": 422}, "failed"),
    "partially applied": ({"kind": "status", "slug": "launchdarkly", "status": 401, "skip": 1}, "needs_operator"),
    "applied with a lost response": ({"kind": "status_after", "slug": "vercel", "status": 500}, "failed"),
}


def audit_run(scenario: Scenario, rollback: Rollback, audit: Audit) -> None:  # noqa: F811
    outside, browser = scenario.outside, sign_in(scenario.rae)
    flags = outside.run_action("launchdarkly", "look", organisation="motion-mavericks")
    is_rolled_back = outside.run_action("vercel", "look", project="prj_portal")["live"] == scenario.good.reference
    has_changed = {
        1: not all(flags[name] for name in FLAG_NAMES),
        2: is_rolled_back,
        3: bool(outside.journal("upstash")),
    }
    live = scenario.good if is_rolled_back else scenario.bad
    run = serialize_rollback(Rollback.objects.get(pk=rollback.pk))
    for claim in collect_run_claims(run, lambda path: compact_html(browser.get(path)), has_changed, live.version):
        audit.record(claim, 0.0)
    assert ("Cached links" in logged_loss(rollback)) == has_changed[3]


@pytest.mark.parametrize(("fault", "state"), CASES.values(), ids=CASES)
def test_stopped_run_reports_match_provider_state(scenario: Scenario, fault: dict[str, Any], state: str) -> None:  # noqa: F811
    # `changed_at` is far in the past, so a wrong claim counts as false instead of stale.
    rollback, audit = start(scenario, FLAGS, DEPLOY, CACHE, FAILING_CHECK % "halt"), Audit(changed_at=-1000.0)
    scenario.outside.inject_fault(**fault)
    assert scenario.run(rollback).state == state
    audit_run(scenario, rollback, audit)
    if state == "needs_operator":
        audit_run(scenario, cancel(scenario, rollback), audit)
    assert not audit.false_claims
    assert (audit.claim_count > 5, audit.unknown_count) == (True, 0)
