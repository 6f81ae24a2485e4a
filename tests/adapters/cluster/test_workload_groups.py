"""Several workloads behind one connection go back together, through a proposal."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

import pytest

from apps.core.exceptions import InvalidInputError
from apps.deployments.models import Deployment, Environment
from apps.providers.connections.target_accounts import get_target_accounts
from apps.releases.tracking import host_polling
from apps.rollbacks.interventions import requests
from apps.rollbacks.models import Rollback
from rollback_portal.adapters.kubernetes import client
from rollback_portal.adapters.kubernetes.groups import members as group_members
from rollback_portal.adapters.kubernetes.workloads import rollout
from rollback_portal.sdk.account_identity.account import any_account_matches
from rollback_portal.sdk.contract import ActionCall, OutcomeKind, VerificationStatus
from tests.adapters.cluster.conftest import Shop, build_workload
from tests.adapters.cluster.kubelet import MERGE_PATCH
from tests.adapters.cluster.next_deployment import kubectl_apply
from tests.adapters.conftest import Serve
from tests.adapters.support.release_identity import BAD_DIGEST, GOOD_DIGEST
from tests.adapters.support.stuck_rollouts import PLAYBOOK, connect, poll
from tests.adapters.support.workload_groups import select
from tests.incidents.support.suspects import list_suspects
from tests.providers.factories import ConnectionFactory
from tests.rollbacks.conftest import Scenario, scenario
from tests.support.waiting import wait_until

__all__ = ["scenario"]

APP = "registry.example/group/app"
LABELS = {"app.kubernetes.io/instance": "shop"}
SELECTOR, LIST = "app.kubernetes.io/instance=shop", "deployment/web, deploy/worker cronjob/report"
MEMBERS = ("web", "worker", "report")


def build_manifest(name: str, image: str) -> dict[str, Any]:
    """Return a labelled Deployment, or a CronJob for the name “report”."""
    manifest = build_workload("Deployment", image, 1, name)
    if name == "report":
        template = {"spec": {"restartPolicy": "Never", "containers": [{"name": name, "image": image}]}}
        spec = {"schedule": "0 3 * * *", "jobTemplate": {"spec": {"template": template}}}
        manifest = {"apiVersion": "batch/v1", "kind": "CronJob", "spec": spec}
    return {**manifest, "metadata": {"name": name, "labels": LABELS}}


def get_path(shop: Shop, name: str) -> str:
    if name == "report":
        return f"/apis/batch/v1/namespaces/{shop.namespace}/cronjobs/{name}"
    return shop.build_path(name=name)


def deploy(shop: Shop, image: str, names: tuple[str, ...] = MEMBERS, *, wait: bool = True) -> None:
    """Apply the workloads server-side, as kubectl does, and wait for their rollouts."""
    for name in names:
        path = f"{get_path(shop, name)}?fieldManager=kubectl"
        shop.cluster.request("PATCH", path, build_manifest(name, image), "application/apply-patch+yaml")
    if wait:
        wait_for_rollouts(shop)


def list_members(shop: Shop) -> list[group_members.Member]:
    return group_members.list_members(replace(shop.access, settings={**shop.access.settings, "workload": SELECTOR}))


def wait_for_rollouts(shop: Shop) -> None:
    wait_until(
        lambda: all(
            member.is_cron_job or rollout.get_progress(member.workload).is_complete for member in list_members(shop)
        ),
        timeout=60,
        description="the rollouts",
    )


def get_tags(shop: Shop) -> dict[str, str]:
    return {
        member.workload.ref.name: member.workload.template["spec"]["containers"][0]["image"].partition(":")[2]
        for member in list_members(shop)
    }


def assert_next_apply_succeeds(shop: Shop, names: tuple[str, ...] = MEMBERS) -> None:
    kubectl_apply(shop, *(build_manifest(name, f"{APP}:9.0.0") for name in names))
    assert {get_tags(shop)[name] for name in names} == {"9.0.0"}


def propose(scenario: Scenario, target: Deployment, playbook: str = PLAYBOOK) -> Rollback:
    """Poll first, as the proposal views do. A playbook can be published only once, so each gets a comment."""
    host_polling.poll_host_now(poll(scenario))
    scenario.incident.refresh_from_db()
    return scenario.propose(f"{playbook}\n# {Rollback.objects.count()}\n", target=target)


def assert_succeeds(scenario: Scenario, rollback: Rollback) -> Rollback:
    run = scenario.run(rollback)
    assert run.state == "succeeded", [(step.name, step.state, step.message) for step in run.steps.all()]
    return run


def test_list_is_matched_by_version_and_a_partial_change_is_retried(
    scenario: Scenario, shop: Shop, serve: Serve
) -> None:
    select(shop, f"{LIST}, cache")
    deploy(shop, "registry.example/redis:7.2", ("cache",), wait=False)
    deploy(shop, f"{APP}:0.9.0", ("worker",))  # shifts the worker's revision numbers
    deploy(shop, f"{APP}:1.0.0")
    good = connect(scenario, shop, serve)
    deploy(shop, f"{APP}:1.1.0")
    active = {"status": {"active": [{"kind": "Job", "name": "report-1"}]}}
    shop.cluster.request("PATCH", f"{get_path(shop, 'report')}/status", active, MERGE_PATCH)
    rollback = propose(scenario, good)
    findings = " ".join(finding["text"] for finding in rollback.plan.findings)
    assert f"deployment/worker: {APP}:1.1.0 (revision 3) → {APP}:1.0.0 (revision 2)." in findings
    assert f"cronjob/report: {APP}:1.1.0 → {APP}:1.0.0." in findings
    assert "deployment/cache stays as it is" in findings
    assert "report-1" in findings
    assert rollback.steps.get(position=1).timeout_seconds == 13 * 60

    role_path = f"/apis/rbac.authorization.k8s.io/v1/namespaces/{shop.namespace}/roles/rollback-portal"
    rules = shop.cluster.request("GET", role_path)["rules"]

    def set_rules(new_rules: list[dict[str, Any]], *, allowed: bool) -> None:
        shop.cluster.request("PATCH", role_path, {"rules": new_rules}, MERGE_PATCH)
        review = (shop.access, shop.namespace, "patch", "apps", "deployments", "worker")
        wait_until(lambda: client.is_allowed(*review) is allowed, timeout=10, description="the Role")

    only_web = {"apiGroups": ["apps"], "resources": ["deployments"], "resourceNames": ["web"], "verbs": ["patch"]}
    set_rules([*({**rule, "verbs": ["get", "list"]} for rule in rules), only_web], allowed=False)
    run = scenario.run(scenario.approve(rollback))
    attempt = run.attempts.get()
    assert (run.state, attempt.evidence["partial"]) == ("needs_operator", True)
    assert attempt.evidence["message"].startswith(
        "Changed: deployment/web. Not changed: deployment/worker, cronjob/report."
    )
    wait_for_rollouts(shop)
    environment = poll(scenario)
    assert (environment.live.version, environment.stuck_release) == ("1.1.0", good)

    set_rules(rules, allowed=True)
    requests.retry(run, 1, by=scenario.rae, reason="The Role is fixed")
    assert_succeeds(scenario, run)
    assert get_tags(shop) == {"web": "1.0.0", "worker": "1.0.0", "report": "1.0.0", "cache": "7.2"}
    assert shop.cluster.request("GET", get_path(shop, "cache"))["metadata"]["generation"] == 1
    environment = poll(scenario)
    assert (environment.live, environment.desired) == (good, None)

    roll_forward = shop.plan_call("promote", deployment="2")
    assert shop.apply(roll_forward).kind is OutcomeKind.SUCCEEDED
    shop.wait_for_verification(roll_forward)
    assert get_tags(shop) == {"web": "1.1.0", "worker": "1.1.0", "report": "1.1.0", "cache": "7.2"}
    assert_next_apply_succeeds(shop)


@pytest.mark.parametrize(("changed", "crashes"), [("web", False), ("worker", True)])
def test_release_that_reached_one_member_is_suspected_and_rolled_back(
    scenario: Scenario, shop: Shop, serve: Serve, changed: str, crashes: bool
) -> None:
    select(shop, SELECTOR)
    deploy(shop, f"{APP}:1.0.0")
    good = connect(scenario, shop, serve)
    bad_image = f"{APP}:1.2.0" if crashes else f"{APP}:1.1.0"
    shop.kubelet.broken[f"{APP}:1.2.0"] = ("CrashLoopBackOff", "back-off 10s restarting failed container")
    deploy(shop, bad_image, (changed,), wait=not crashes)
    stuck = wait_until(lambda: poll(scenario).stuck_release, timeout=30, description="the stuck release")
    assert (poll(scenario).live, list_suspects(scenario.incident)[0].deployment) == (good, stuck)
    assert ("warning", "live") in [
        (finding.level, finding.code) for finding in shop.provider.check_connection(shop.access)
    ]

    run = assert_succeeds(scenario, scenario.approve(propose(scenario, good)))
    assert (run.previous, set(get_tags(shop).values())) == (stuck, {"1.0.0"})
    generations = {
        member.workload.ref.name: member.workload.body["metadata"]["generation"] for member in list_members(shop)
    }
    assert [name for name, generation in generations.items() if generation > 1] == [changed]
    environment = poll(scenario)
    assert (environment.live, environment.desired) == (good, None)
    assert_next_apply_succeeds(shop)


def test_release_whose_worker_crashes_from_the_start_goes_live(scenario: Scenario, shop: Shop, serve: Serve) -> None:
    select(shop, SELECTOR)
    deploy(shop, f"{APP}:1.0.0")
    good = connect(scenario, shop, serve)
    environment = poll(scenario)
    assert (environment.host_report["processes"], environment.has_workers) == ({}, True)
    shop.kubelet.broken[f"{APP}-worker:1.3.0"] = ("CrashLoopBackOff", "back-off 10s restarting failed container")
    deploy(shop, f"{APP}:1.3.0", ("web", "report"))
    deploy(shop, f"{APP}-worker:1.3.0", ("worker",), wait=False)

    wait_until(lambda: poll(scenario).host_report.get("processes"), timeout=30, description="the crashing worker")
    environment = poll(scenario)
    assert (environment.live.version, environment.desired) == ("1.3.0", None)
    ((name, process),) = environment.host_report["processes"].items()
    assert name.endswith("/worker")
    assert process["is_crashing"]

    assert_succeeds(scenario, scenario.approve(propose(scenario, good)))
    environment = poll(scenario)
    assert (environment.live, environment.host_report["processes"]) == (good, {})


def test_moved_tag_is_pinned_on_every_member_and_recreation_inherits_nothing(
    scenario: Scenario, shop: Shop, serve: Serve
) -> None:
    select(shop, LIST)
    shop.kubelet.registry[f"{APP}:latest"] = GOOD_DIGEST
    deploy(shop, f"{APP}:latest")
    good = connect(scenario, shop, serve)
    shop.kubelet.registry[f"{APP}:latest"] = BAD_DIGEST
    shop.kubectl("rollout", "restart", "deployment/worker")
    wait_for_rollouts(shop)
    assert poll(scenario).stuck_release, "the same tag with different digests is a mixed release"
    shop.kubectl("rollout", "restart", "deployment/web")
    wait_for_rollouts(shop)
    Environment.objects.update(version_endpoint={})  # the tag is no version that the public URL could report
    assert_succeeds(scenario, scenario.approve(propose(scenario, good)))
    assert set(get_tags(shop).values()) == {f"latest@{GOOD_DIGEST}"}
    assert poll(scenario).live == good
    assert_next_apply_succeeds(shop)

    shop.kubectl("delete", "deployment/web", "deployment/worker", "--cascade=foreground")
    deploy(shop, f"{APP}:2.0.0")
    live = poll(scenario).live
    assert (live.reference, live.version, live.good) == ("1", "2.0.0", None)
    with pytest.raises(InvalidInputError) as error:
        propose(scenario, Deployment.objects.get(pk=good.pk))
    assert error.value.code == "target_gone", error.value


def test_changed_membership_stops_the_run_and_a_failed_check_undoes_it(
    scenario: Scenario, shop: Shop, serve: Serve
) -> None:
    select(shop, SELECTOR)
    deploy(shop, f"{APP}:1.0.0")
    good = connect(scenario, shop, serve)
    deploy(shop, f"{APP}:1.1.0")
    failing_check = "status: 299, within_seconds: 1}\n    on_failure: compensate"
    rollback = scenario.approve(
        propose(scenario, good, PLAYBOOK.replace("status: 200, within_seconds: 180}", failing_check))
    )
    deploy(shop, f"{APP}:1.1.0", ("mailer",))
    run = scenario.run(rollback)
    assert (run.state, run.attempts.count()) == ("needs_operator", 0)
    assert "deployment/mailer is a new member" in run.steps.get(position=1).message
    (refusal,) = shop.provider.resolve_parameters(shop.access, shop.build_call("rollback", "1")).refusals
    assert refusal.startswith("deployment/mailer has no revision for 1.0.0")

    shop.cluster.request("DELETE", get_path(shop, "mailer"))
    requests.retry(run, 1, by=scenario.rae, reason="The new workload is gone")
    run = scenario.run(run)
    assert (run.state, run.steps.get(position=1).compensated) == ("failed", True), run.reason
    assert set(get_tags(shop).values()) == {"1.1.0"}
    assert_next_apply_succeeds(shop)


def test_ambiguous_matches_unrelated_images_and_member_digests(shop: Shop) -> None:
    select(shop, LIST)
    shop.kubelet.registry.update({f"{APP}:3.0.0": GOOD_DIGEST})
    deploy(shop, f"{APP}:3.0.0", ("web", "worker"))
    change = {"spec": {"template": {"metadata": {"annotations": {"queue": "fast"}}}}}
    shop.cluster.request("PATCH", get_path(shop, "worker"), change, MERGE_PATCH)
    wait_for_rollouts(shop)
    deploy(shop, f"{APP}:3.1.0", ("web", "worker"))
    deploy(shop, "registry.example/group/report:3.1.0", ("report",))
    resolved = shop.provider.resolve_parameters(shop.access, shop.build_call("rollback", "1"))
    assert any(level == "warning" and "deployment/worker is ambiguous" in text for level, text in resolved.notes)
    assert len(resolved.refusals) == 1, "nothing shows that the CronJob's earlier image exists"

    cron_job = shop.cluster.request("GET", get_path(shop, "report"))
    owner = {"apiVersion": "batch/v1", "kind": "CronJob", "name": "report", "uid": cron_job["metadata"]["uid"]}
    job = build_manifest("report", "registry.example/group/report:3.0.0")["spec"]["jobTemplate"]
    job["metadata"] = {"name": "report-1", "ownerReferences": [owner]}
    shop.cluster.request("POST", f"/apis/batch/v1/namespaces/{shop.namespace}/jobs", job)
    call = shop.plan_call("rollback", deployment="1", image_digest=GOOD_DIGEST)
    assert shop.apply(call).kind is OutcomeKind.SUCCEEDED
    shop.wait_for_verification(call)
    assert set(get_tags(shop).values()) == {"3.0.0"}

    shop.kubelet.registry[f"{APP}:3.0.0"] = BAD_DIGEST
    assert shop.apply(shop.plan_call("restart", workload="deploy/worker")).kind is OutcomeKind.SUCCEEDED
    assert shop.wait_for_verification(call, VerificationStatus.VIOLATED).message.startswith("deployment/worker")
    assert_next_apply_succeeds(shop)


@pytest.mark.django_db
def test_discovery_check_identity_and_other_actions(shop: Shop) -> None:
    select(shop, SELECTOR)
    assert [(finding.level, finding.code) for finding in shop.provider.check_connection(shop.access)][:1] == [
        ("error", "workload")
    ]
    assert shop.provider.resolve_parameters(shop.access, shop.build_call("rollback", "1")).refusals
    deploy(shop, f"{APP}:1.0.0")
    assert shop.access.settings in [
        place.settings for place in shop.provider.discover_resources(replace(shop.access, settings={}))
    ]
    findings = shop.provider.check_connection(shop.access)
    assert "error" not in {finding.level for finding in findings}
    group = ConnectionFactory(
        provider="kubernetes",
        base_url=shop.access.base_url,
        settings=shop.access.settings,
        credentials=shop.access.credentials,
    )
    group.findings = [{"names": dict(finding.names)} for finding in findings]
    for workload, overlaps in (("worker", True), ("other, cj/report", True), ("other", False)):
        other = replace(shop.access, settings={**shop.access.settings, "workload": workload})
        assert any_account_matches(get_target_accounts(group), shop.provider.accounts(other)) is overlaps

    assert shop.provider.resolve_parameters(shop.access, ActionCall("scale", {"replicas": 2})).refusals
    assert shop.provider.resolve_parameters(
        shop.access, ActionCall("restart", {"workload": "deployment/other"})
    ).refusals
    shop.cluster.request("PATCH", get_path(shop, "web"), {"spec": {"paused": True}}, MERGE_PATCH)
    for call in (shop.plan_call("pause_rollout"), shop.plan_call("scale", replicas=2, workload="worker")):
        inverse = shop.provider.inverse_of(call, shop.provider.observe(shop.access, call))
        assert inverse.parameters["workload"] == "deployment/worker"
        for step in (call, inverse):
            assert shop.apply(step).kind is OutcomeKind.SUCCEEDED
            shop.wait_for_verification(step)
    assert "deployment/web" in shop.provider.pinned(shop.access).reason
    for call in (shop.plan_call("resume_rollout"), shop.plan_call("restart")):
        assert shop.apply(call).kind is OutcomeKind.SUCCEEDED
        shop.wait_for_verification(call)
    assert [member.workload.body["status"]["replicas"] for member in list_members(shop)[:2]] == [1, 1]
    assert_next_apply_succeeds(shop)


def test_flux_is_held_and_released_for_every_member(shop: Shop) -> None:
    select(shop, LIST)
    deploy(shop, f"{APP}:1.0.0")
    deploy(shop, f"{APP}:1.1.0")
    change = {"metadata": {"labels": {"kustomize.toolkit.fluxcd.io/name": "apps"}}}
    for name in MEMBERS:
        shop.cluster.request("PATCH", get_path(shop, name), change, MERGE_PATCH)
    for action, revision, annotation in (("rollback", "1", "disabled"), ("promote", "2", None)):
        call = shop.plan_call(action, deployment=revision)
        wait_until(  # a hold is retried if it conflicts with a controller's status update
            lambda call=call: (
                shop.provider.apply(shop.access, call, shop.attempt_context).kind is OutcomeKind.SUCCEEDED
            ),
            timeout=30,
            description=action,
        )
        shop.wait_for_verification(call)
        annotations = [member.workload.annotations for member in list_members(shop)]
        assert {entry.get("kustomize.toolkit.fluxcd.io/reconcile") for entry in annotations} == {annotation}
        assert bool(shop.provider.pinned(shop.access)) is bool(annotation)
    assert_next_apply_succeeds(shop)
