"""What is recommended when the default target is known not to fit the database."""

from dataclasses import replace
from datetime import timedelta

import pytest
from django.utils import timezone

from apps.deployments.models import Deployment, VerificationState
from apps.rollbacks.planning import TargetPolicy
from tests.rollbacks.support.schema_conflicts import (
    RISK,
    add_release_between,
    choose,
    migrate_with_live_release,
    publish_restore_playbook,
)

pytestmark = pytest.mark.core


def test_only_a_known_risk_withholds_the_recommendation_and_the_default_stays(scenario):
    assert choose(scenario).recommended.target.deployment == scenario.good  # its migrations are unknown

    migrate_with_live_release(scenario)

    choice = choose(scenario)
    assert (choice.recommended, choice.schema_conflict.risk.message) == (None, RISK)
    assert {choose(scenario, policy).require_deployment() for policy in TargetPolicy} == {scenario.good}


def test_release_in_between_is_offered_with_what_is_unknown_unless_it_is_ruled_out(scenario):
    between = add_release_between(scenario)
    recommended = choose(scenario).recommended
    assert recommended.form_params == {"target": str(between.pk)}
    assert recommended.note == (
        "v2.30.5 has no known incompatibility. It was not verified, so it is unknown whether it works. Migrations were "
        "not reported for v2.31.0."
    )
    choice = choose(scenario)
    assert choice.deployment == scenario.good
    assert replace(choice, suspect=between).recommended is None

    stored = Deployment.objects.filter(pk=between.pk)
    for field, value in {
        "rolled_back_by": "RB-1",
        "good": False,
        "verification_state": VerificationState.FAILED,
        "confirmed": False,
        "preview_reviewed": False,
    }.items():
        original = stored.values_list(field, flat=True).get()
        stored.update(**{field: value})
        assert choose(scenario).recommended is None, field
        stored.update(**{field: original})

    migrate_with_live_release(scenario, id="0043_drop_state")
    assert choose(scenario).recommended is None


def test_possibly_faulty_release_is_offered_last(scenario):
    doubtful = add_release_between(scenario, adverse_evidence_at=timezone.now())
    recommended = choose(scenario).recommended
    assert recommended.target.deployment == doubtful
    assert "showed signs of a fault" in recommended.note

    older = add_release_between(scenario, "v2.30.4-1", hours_ago=60)
    assert choose(scenario).recommended.target.deployment == older


def test_playbook_with_a_database_step_stays_recommended_if_the_step_applies(scenario):
    publish_restore_playbook(scenario)
    migrate_with_live_release(scenario, reversible=False)
    assert choose(scenario).recommended is None

    migrate_with_live_release(scenario)
    with_step = {"target": str(scenario.good.pk), "playbook": "restore"}
    assert choose(scenario).recommended.form_params == with_step

    between = add_release_between(scenario)
    assert choose(scenario).recommended.target.deployment == between
    Deployment.objects.filter(pk=scenario.bad.pk).update(playbook="restore")
    assert choose(scenario).recommended.target.deployment == between, "the restore is later than that migration"
    Deployment.objects.filter(pk=between.pk).update(
        deployed_at=scenario.bad.deployed_at - timedelta(minutes=1), served_at=None
    )
    assert choose(scenario).recommended.form_params == with_step
