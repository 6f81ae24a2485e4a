"""The notation of workload groups, their identity, and how a failure midway is reported."""

from __future__ import annotations

import random
from contextlib import suppress

import pytest

from rollback_portal.adapters.kubernetes.groups import matching as group_matching
from rollback_portal.adapters.kubernetes.groups import results as group_results
from rollback_portal.adapters.kubernetes.groups import spec as group_spec
from rollback_portal.adapters.kubernetes.provider import Kubernetes
from rollback_portal.sdk.account_identity.account import any_account_matches
from rollback_portal.sdk.contract import Outcome, OutcomeKind, ProviderError
from tests.adapters.support.kubernetes_groups import build_config, build_member


@pytest.mark.parametrize(
    ("setting", "expected"),
    [
        ("deployment/web, deploy/worker cronjob/report", "deployment/web, deployment/worker, cronjob/report"),
        ("web\nworker;web,", "deployment/web, deployment/worker"),
        ("sts db cache, CronJobs.batch report", "statefulset/db, statefulset/cache, cronjob/report"),
        ("app.kubernetes.io/instance=shop", "app.kubernetes.io/instance=shop"),
        ("-l 'tier in (web, worker), app == shop, !canary'", "!canary,app=shop,tier in (web,worker)"),
        ("--selector=shop", "shop"),
    ],
)
def test_group_notation(setting: str, expected: str) -> None:
    assert group_spec.is_group(build_config(setting))
    assert str(group_spec.get_spec(build_config(setting))) == expected


@pytest.mark.parametrize("setting", ["web", "deployment web", "deploy/web", "helm/shop", "helm shop", "deploy"])
def test_single_workload_is_no_group(setting: str) -> None:
    assert not group_spec.is_group(build_config(setting))


@pytest.mark.parametrize(
    "setting",
    ["cronjob/report", "web, helm/shop", "web, pod/x", "web, deploy/../x", "app!=shop", "a=b&limit=1", ",", "a=b web"],
)
def test_invalid_group_is_rejected(setting: str) -> None:
    with pytest.raises(ValueError, match=r"\w"):
        group_spec.validate(setting)


def test_any_setting_is_rejected_or_parses_to_a_stable_form() -> None:
    generator, parsed = random.Random(38), 0
    fragments = ["web", "deploy", "cj", "sts/db", "a=b", "/", ",", " ", " ", "=", "!", " in (", ")", "é", "\n", ".."]
    for _ in range(2000):
        with suppress(ProviderError):
            spec = group_spec.get_spec(build_config("".join(generator.choices(fragments, k=generator.randint(1, 6)))))
            parsed += 1
            assert group_spec.get_spec(build_config(f"-l {spec}" if spec.selector else str(spec))) == spec
    assert parsed > 100


@pytest.mark.parametrize(
    ("first", "second", "namespace", "overlaps"),
    [
        ("web, worker", "deploy/worker", "shop", True),
        ("web, worker", "api worker", "shop", True),
        ("web, worker", "api, mailer", "shop", False),
        ("web, worker", "web, worker", "staging", False),
        ("app=shop", "deployment/web", "shop", True),
        ("app=shop", "app=shop", "staging", False),
        ("app=shop", "deployment/web", "staging", False),
    ],
)
def test_overlapping_connections_have_the_same_target(first: str, second: str, namespace: str, overlaps: bool) -> None:
    accounts = Kubernetes().accounts
    assert any_account_matches(accounts(build_config(first)), accounts(build_config(second, namespace))) is overlaps


def test_unknown_result_after_a_change_is_a_partial_change_that_is_retried() -> None:
    outcome = group_results.apply_each(
        {
            "web": lambda: Outcome(OutcomeKind.SUCCEEDED, "Done."),
            "worker": lambda: Outcome(OutcomeKind.AMBIGUOUS, "Bad gateway.", status=502),
            "report": lambda: pytest.fail("a member after the failure was changed"),
        }
    )
    assert (outcome.kind, outcome.partial) == (OutcomeKind.RETRY_LATER, True)
    assert outcome.message.startswith("Changed: web. Unknown: worker. Not changed: report.")


@pytest.mark.parametrize(
    ("images", "reference", "is_refused"),
    [
        ({7: "app:1.1", 8: "app:1.2"}, "7", False),
        ({1: "worker:v1.1", 2: "worker:v1.2"}, "1", False),
        ({1: "app:1.1-worker", 2: "app:1.2-worker"}, "1", False),
        ({1: "worker:1.0", 2: "worker:1.2"}, "1", False),  # 1.1 skipped it
        ({1: "worker:1.0", 3: "worker:1.2"}, None, True),  # revision 2 was deleted
        ({3: "app:1.2"}, None, True),
        ({1: "app:1.1-rc1", 2: "app:1.2"}, None, True),
        ({1: "redis:7.0", 2: "redis:7.2"}, None, False),
        ({1: "app:latest"}, None, False),
    ],
)
def test_revision_is_matched_by_version(images: dict[int, str], reference: str | None, is_refused: bool) -> None:
    primary = build_member("web", {1: "app:1.0", 2: "app:1.1", 3: "app:1.2"})
    match = group_matching.match_revision(primary, primary.history[1], build_member("worker", images))
    assert (match.revision and match.revision.reference, bool(match.refusal)) == (reference, is_refused)
