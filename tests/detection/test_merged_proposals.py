"""Automatic proposals follow a merge of deployments, and stay immutable and unique otherwise."""

import pytest
from django.db import DatabaseError, IntegrityError, transaction

from apps.detection.models import Proposal
from apps.detection.monitors import watches
from apps.releases.tracking.merging import merge_deployments
from apps.rollbacks import lifecycle, proposals
from tests.detection.conftest import WATCHED_PLAYBOOK
from tests.detection.support.pre_approvals import declare_incident
from tests.rollbacks.support.merged_deployments import store_second_row


@pytest.fixture
def create_proposal(calm_scenario, watch):
    """Return a function that stores an automatic proposal for a new, cancelled run."""
    incident = declare_incident(calm_scenario)

    def create(**fields):
        proposal_input, draft = proposals.prepare(
            incident, by=calm_scenario.rae, revision=watch.playbook.published, target=calm_scenario.good, inputs={}
        )
        rollback = proposals.propose(proposal_input, draft)
        lifecycle.cancel(rollback, by=calm_scenario.rae, reason="Not needed")
        fields = {"watch": watch, "release": calm_scenario.bad, **fields}
        return Proposal.objects.create(organisation=calm_scenario.organisation, rollback=rollback, **fields)

    return create


@pytest.mark.parametrize("survivor_has", ["nothing", "a proposal", "an automatic start"])
def test_proposals_follow_the_merge_and_none_can_be_repeated(
    calm_scenario, watch, pre_approval, create_proposal, survivor_has
):
    survivor = store_second_row(calm_scenario.bad)
    create_proposal(pre_approval=pre_approval)
    if survivor_has != "nothing":
        create_proposal(release=survivor, pre_approval=pre_approval if survivor_has == "an automatic start" else None)

    with transaction.atomic():
        assert merge_deployments(survivor, calm_scenario.bad)

    assert {proposal.release for proposal in Proposal.objects.all()} == {survivor}
    assert Proposal.objects.count() == (1 if survivor_has == "nothing" else 2)
    calm_scenario.environment.refresh_from_db()
    with pytest.raises(IntegrityError, match="one_proposal_per_watch_and_release"):
        create_proposal(release=survivor)
    playbook = calm_scenario.publish(WATCHED_PLAYBOOK.replace("slug: ", "slug: other-")).playbook
    other_watch = watches.start(playbook, calm_scenario.environment, by=calm_scenario.rae, severity="P1")
    with pytest.raises(IntegrityError, match="one_automatic_start_per_release"):
        create_proposal(release=survivor, watch=other_watch, pre_approval=pre_approval)


def test_proposal_is_immutable_without_a_merge(calm_scenario, create_proposal):
    create_proposal()
    changes = [
        lambda: Proposal.objects.update(release=calm_scenario.good),
        lambda: Proposal.objects.update(is_repeat_start=True),
        lambda: Proposal.objects.update(description="Edited"),
        lambda: Proposal.objects.all().delete(),
        lambda: create_proposal(is_repeat_proposal=True),
    ]
    for change in changes:
        with pytest.raises(DatabaseError) as exc_info:
            change()
        assert exc_info.value.__cause__.sqlstate == "RG011"
