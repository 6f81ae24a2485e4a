"""The built-in playbook hands control back to Git, through a proposal and its approval."""

from __future__ import annotations

import pytest

from apps.core.exceptions import InvalidInputError
from apps.playbooks.models import Playbook
from apps.playbooks.shipped import PLAYBOOKS_DIR
from apps.releases.tracking import host_polling
from apps.releases.tracking.live_release import get_active_pin
from apps.rollbacks.planning.available_playbooks import list_available
from tests.adapters.cluster.conftest import BAD_IMAGE, GOOD_IMAGE, Shop
from tests.adapters.cluster.gitops_controllers import (
    FIXED_IMAGE,
    FakeApplication,
    build_deployment,
    get_running_image,
    grant,
)
from tests.adapters.cluster.gitops_controllers import connect as connect_workload
from tests.adapters.conftest import Serve
from tests.adapters.support.gitops import add_application_set, application
from tests.adapters.support.helm_deletions import propose
from tests.adapters.support.stuck_rollouts import connect
from tests.adapters.support.workload_groups import select
from tests.rollbacks.conftest import ONLY_HOSTING, Scenario, scenario

__all__ = ["application", "scenario"]

pytestmark = pytest.mark.usefixtures("argo")

# With the approver roles that the scenario has.
PLAYBOOK = (
    (PLAYBOOKS_DIR / "resume-gitops.yaml")
    .read_text()
    .replace("any_of: [incident-commander, technical-lead]", "all_of: [founder, client-success-lead]")
)


def poll_and_list_offers(scenario: Scenario) -> list[str]:
    host_polling.poll_host_now(scenario.environment)
    scenario.incident.refresh_from_db()
    return [playbook.slug for playbook, _ in list_available(scenario.incident.environment, "forward")]


@pytest.mark.parametrize(("image", "version"), [(FIXED_IMAGE, "2.31.1"), (GOOD_IMAGE, "2.30.4")], ids=["fix", "revert"])
def test_playbook_is_offered_after_a_rollback_and_deploys_git(
    scenario: Scenario, shop: Shop, application: FakeApplication, image: str, version: str
) -> None:
    assert not Playbook.objects.filter(slug="resume-gitops").exists(), "there is no Kubernetes connection yet"
    rollback = propose(scenario, shop)
    assert poll_and_list_offers(scenario) == ["go-forward"]
    assert scenario.run(scenario.approve(rollback)).state == "succeeded"
    assert poll_and_list_offers(scenario) == ["resume-gitops", "go-forward"]
    with pytest.raises(InvalidInputError):
        scenario.propose(PLAYBOOK, target=rollback.target)

    application.commit(build_deployment(shop, image))
    run = scenario.approve(scenario.propose(PLAYBOOK, target=rollback.target))
    scenario.run(run, until=lambda _: application.is_automated)
    application.reconcile()
    assert scenario.run(run).state == "succeeded", [step.message for step in run.steps.all()]
    assert get_active_pin(scenario.environment) is None
    assert poll_and_list_offers(scenario) == ["go-forward"]
    assert scenario.incident.environment.live.version == version
    assert scenario.environment.deployments.get(version="2.31.0").rolled_back_by, "the bad release stays blocked"


def test_workload_group_under_one_application(scenario: Scenario, shop: Shop, serve: Serve) -> None:
    names = ("web", "worker")

    def commit(image: str) -> None:
        application.commit(*(build_deployment(shop, image, name) for name in names))

    def sync_and_get_images() -> set[str]:
        application.reconcile()
        for name in names:
            connect_workload(shop, workload=name).wait_for_rollout()
        return {get_running_image(shop, name) for name in names}

    grant(shop, "role-for-argo-cd.yaml", "argocd")
    application = FakeApplication(shop)
    add_application_set(shop, application)
    select(shop, ", ".join(names))
    commit(GOOD_IMAGE)
    sync_and_get_images()
    good = connect(scenario, shop, serve)
    commit(BAD_IMAGE)
    sync_and_get_images()
    poll_and_list_offers(scenario)

    rollback = scenario.propose(ONLY_HOSTING, target=good)
    assert (len(rollback.approval_request.risks), rollback.approval_request.losses) == (1, [])
    assert scenario.run(scenario.approve(rollback)).state == "succeeded"
    assert (sync_and_get_images(), application.is_automated) == ({GOOD_IMAGE}, False)
    assert "resume-gitops" in poll_and_list_offers(scenario)

    commit(FIXED_IMAGE)
    resume = scenario.propose(PLAYBOOK, target=good)
    scenario.run(scenario.approve(resume), until=lambda _: application.is_automated)
    assert sync_and_get_images() == {FIXED_IMAGE}
    assert scenario.run(resume).state == "succeeded", [step.message for step in resume.steps.all()]
    assert get_active_pin(scenario.environment) is None
