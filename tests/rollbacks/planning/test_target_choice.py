"""Each policy's default target, and its refusals."""

from datetime import timedelta

import pytest
from django.utils import timezone

from apps.core.clock import frozen_at
from apps.core.exceptions import InvalidInputError
from apps.deployments.models import Deployment, VerificationState
from apps.incidents.causes import get_present_failure
from apps.incidents.models import Incident
from apps.rollbacks.planning import RefusalCode, TargetPolicy, choose_target, get_candidate_page
from tests.incidents.factories import IncidentFactory, create_live_deployment, create_production_environment

pytestmark = [pytest.mark.django_db, pytest.mark.core]


def deploy(environment, version, minutes_ago, **fields):
    with frozen_at(timezone.now() - timedelta(minutes=minutes_ago)):
        return create_live_deployment(environment, version, minutes_ago, **fields)


def declare(environment, minutes_ago):
    at = timezone.now() - timedelta(minutes=minutes_ago)
    with frozen_at(at):
        incident = IncidentFactory(environment=environment, started_at=at)
    Incident.objects.filter(pk=incident.pk).update(declared_at=at)
    return incident


def choose(incident, policy=TargetPolicy.REVIEWED):
    incident = Incident.objects.with_related().get(pk=incident.pk)
    return choose_target(incident.environment, get_present_failure(incident), policy)


def test_only_the_api_default_passes_over_a_fix_that_was_verified_during_the_incident():
    environment = create_production_environment()
    good = deploy(environment, "v1", 600, good=True)
    deploy(environment, "v2", 300)
    incident = declare(environment, 290)
    fix = deploy(environment, "v3", 200)
    deploy(environment, "v4", 100)
    assert choose(incident).deployment == good

    Deployment.objects.filter(pk=fix.pk).update(verification_state=VerificationState.VERIFIED)

    assert {policy: choose(incident, policy).deployment for policy in TargetPolicy} == {
        TargetPolicy.AUTOMATIC: fix,
        TargetPolicy.UNREVIEWED: good,
        TargetPolicy.REVIEWED: fix,
    }
    targets = get_candidate_page(Incident.objects.get(pk=incident.pk), query_host=False).targets
    assert [target.deployment for target in targets if target.is_eligible] == [fix, good]


@pytest.mark.parametrize("has_older_release", [True, False])
def test_suspect_is_never_the_default_after_an_attempted_fix(has_older_release):
    environment = create_production_environment()
    older = deploy(environment, "v1", 600, good=True) if has_older_release else None
    deploy(environment, "v2", 300, good=True)
    incident = declare(environment, 290)
    deploy(environment, "v3", 200)

    choice = choose(incident)

    assert choice.deployment == choose(incident, TargetPolicy.UNREVIEWED).deployment == older
    if not has_older_release:
        assert choice.refusal.code is RefusalCode.SUSPECTED
        with pytest.raises(InvalidInputError, match="v2 may be at fault") as error:
            choice.require_deployment()
        assert error.value.code == "no_known_good_target"
