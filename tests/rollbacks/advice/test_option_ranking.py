"""The order of recovery options."""

from __future__ import annotations

from datetime import UTC, datetime, timedelta

import pytest

from apps.playbooks.definition.guidance import DecisionRule
from apps.playbooks.definition.vocabulary import DataLoss, Recommendation, RollbackScope
from apps.playbooks.matrix.matrix import Assessment, MatrixRow
from apps.rollbacks.advice.ranking import RecoveryOffer, RecoveryStrategy, rank_options

NOW = datetime(2026, 8, 18, 3, 0, tzinfo=UTC)


def make_rollback_offer(slug="back", approval_minutes=5, run_minutes=3, **overrides):
    return RecoveryOffer(
        RecoveryStrategy.ROLLBACK,
        slug.title(),
        slug,
        approval_minutes,
        run_minutes,
        **{"reach": RollbackScope.APPLICATION, **overrides},
    )


def make_hotfix_offer(minutes):
    return RecoveryOffer(RecoveryStrategy.HOTFIX, "Fix", run_minutes=minutes)


NO_MATRIX_MATCH = Assessment()
DEFER_OFFER = RecoveryOffer(RecoveryStrategy.LATER, "Later")


def make_judgement(choice, slug="back"):
    """Return a judgement whose only matching matrix row recommends `choice`."""
    return Assessment(
        (MatrixRow(DecisionRule("x", severity="P1", recommendation=choice), slug, slug),), frozenset({choice})
    )


def rank_offers(offers, judgement=NO_MATRIX_MATCH, minutes_left=41):
    return rank_options(judgement, [*offers, DEFER_OFFER], now=NOW, deadline=NOW + timedelta(minutes=minutes_left))


@pytest.mark.parametrize(
    ("choice", "strategy"),
    [(Recommendation.THIS, "rollback"), (Recommendation.HOTFIX, "hotfix"), (Recommendation.LATER, "later")],
)
def test_choice_of_the_matrix_comes_first_and_is_the_only_one_marked(choice, strategy):
    options = rank_offers([make_rollback_offer(), make_hotfix_offer(60)], make_judgement(choice))
    assert options[0].offer.strategy == strategy
    assert [option.matrix_selected for option in options] == [True, False, False]


def test_unresolved_schema_risk_comes_last_even_if_the_matrix_selects_it():
    offers = [make_rollback_offer(has_unhandled_schema_risk=True), make_hotfix_offer(None)]
    options = rank_offers(offers, make_judgement(Recommendation.THIS))
    assert [option.offer.strategy for option in options] == ["hotfix", "later", "rollback"]


def test_rollbacks_are_ordered_by_matrix_choice_time_reach_and_loss():
    offers = [
        make_rollback_offer("restore", run_minutes=1, reach=RollbackScope.DATA, data_loss=DataLoss.ALWAYS),
        make_rollback_offer("late", run_minutes=90),
        make_rollback_offer("wide", run_minutes=3),
        make_rollback_offer("risky", run_minutes=3, reach=RollbackScope.FEATURE, data_loss=DataLoss.POSSIBLE),
        make_rollback_offer("narrow", run_minutes=3, reach=RollbackScope.FEATURE),
        make_rollback_offer("quick", run_minutes=2),
        make_rollback_offer("named", run_minutes=30),
        make_hotfix_offer(None),
    ]
    order = [
        option.offer.playbook
        for option in rank_offers(offers, make_judgement(Recommendation.THIS, "named"))
        if option.offer.playbook
    ]
    assert order == ["named", "quick", "narrow", "risky", "wide", "late", "restore"]


def test_each_option_compares_projected_finish_with_recovery_deadline():
    rollback_option, hotfix_option, _ = rank_offers([make_rollback_offer(), make_hotfix_offer(None)], minutes_left=7)
    # The rollback takes 5 + 3 minutes and misses the deadline. The hotfix has no estimate.
    assert (rollback_option.finish_at, rollback_option.in_time) == (NOW + timedelta(minutes=8), False)
    assert (hotfix_option.finish_at, hotfix_option.in_time) == (None, None)
