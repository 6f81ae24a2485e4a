"""A coordinated rollback warns about a target whose code another member rolls back, whichever build it is."""

from dataclasses import make_dataclass

import pytest

from apps.rollbacks.groups import proposals
from tests.deployments.factories import EnvironmentFactory
from tests.releases.support.builds import FIRST, SECOND, deploy, deploy_old

Member = make_dataclass("Member", ["proposal_input", "draft"])
ProposalInput = make_dataclass("ProposalInput", ["target", "previous"])
Draft = make_dataclass("Draft", ["findings"])


@pytest.mark.parametrize("is_code_rolled_back", [True, False])
def test_warning_covers_other_builds_only_if_the_code_is_rolled_back(db, is_code_rolled_back):
    eu = EnvironmentFactory(name="eu")
    us = EnvironmentFactory(service=eu.service, name="us")
    eu_target = deploy_old(eu) if is_code_rolled_back else deploy(eu, FIRST)
    members = [
        Member(ProposalInput(eu_target, deploy(eu, SECOND)), Draft([])),
        Member(ProposalInput(deploy(us, FIRST), deploy(us, "", "v1.2.0", "f" * 40)), Draft([])),
    ]

    eu_member, us_member = proposals._warn_about_conflicting_targets(members)

    assert eu_member.draft.findings == []
    assert bool(us_member.draft.findings) is is_code_rolled_back
