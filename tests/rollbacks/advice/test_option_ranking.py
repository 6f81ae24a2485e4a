"""Ranking of recovery options: the recommendation, the order of the others, and the explanation."""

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
    ("judgement", "fix_minutes", "minutes_left", "expected_option", "expected_reason"),
    [
        (
            NO_MATRIX_MATCH,
            30,
            41,
            "rollback",
            "A fix takes 30m and a rollback takes 8m. The RTO expires in 41m.",
        ),
        (
            NO_MATRIX_MATCH,
            5,
            41,
            "hotfix",
            "A fix takes 5m and a rollback takes 8m. The RTO expires in 41m.",
        ),
        (
            NO_MATRIX_MATCH,
            None,
            -9,
            "rollback",
            "A fix has no ETA and a rollback takes 8m. The RTO expired 9m ago.",
        ),
        (
            make_judgement(Recommendation.THIS),
            5,
            41,
            "rollback",
            "Your decision matrix recommends a rollback. A fix takes 5m",
        ),
        (
            make_judgement(Recommendation.HOTFIX),
            30,
            41,
            "hotfix",
            "Your decision matrix recommends a hotfix. A fix takes 30m",
        ),
        (
            make_judgement(Recommendation.HOTFIX),
            60,
            41,
            "rollback",
            "A fix takes 1h and a rollback takes 8m. The RTO expires in 41m.",
        ),
        (make_judgement(Recommendation.HOTFIX), None, 41, "rollback", "A fix has no ETA"),
        (
            make_judgement(Recommendation.THIS),
            5,
            6,
            "hotfix",
            "A fix takes 5m and a rollback takes 8m. The RTO expires in 6m.",
        ),
        (
            make_judgement(Recommendation.LATER),
            30,
            41,
            "later",
            "Your decision matrix allows deferring this to a regular release.",
        ),
    ],
)
def test_recommends_rollback_or_hotfix_with_reason(
    judgement, fix_minutes, minutes_left, expected_option, expected_reason
):
    # The default rollback offer takes 8 minutes: 5 for approval and 3 to run.
    recommendation = rank_offers([make_rollback_offer(), make_hotfix_offer(fix_minutes)], judgement, minutes_left)
    assert recommendation.recommended.offer.strategy == expected_option
    assert recommendation.reason.startswith(expected_reason)


def test_hotfix_is_recommended_without_matching_playbook():
    recommendation = rank_offers([make_hotfix_offer(None)])
    assert recommendation.recommended.offer.strategy == "hotfix"
    assert recommendation.reason.startswith("A fix has no ETA and no rollback is available.")


def test_timely_fix_beats_certain_data_loss_unless_matrix_chooses_restore():
    restore = make_rollback_offer("restore", data_loss=DataLoss.ALWAYS)
    offers = [restore, make_hotfix_offer(minutes=30)]
    assert rank_offers(offers).recommended.offer.strategy == "hotfix"
    matrix_selects_restore = make_judgement(Recommendation.THIS, "restore")
    assert rank_offers(offers, matrix_selects_restore).recommended.offer.playbook == "restore"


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
        for option in rank_offers(offers, make_judgement(Recommendation.THIS, "named")).options
        if option.offer.playbook
    ]
    assert order == ["named", "quick", "narrow", "risky", "wide", "late", "restore"]


def test_each_option_compares_projected_finish_with_recovery_deadline():
    rollback_option, hotfix_option, _ = rank_offers(
        [make_rollback_offer(), make_hotfix_offer(None)], minutes_left=7
    ).options
    # The rollback takes 5 + 3 minutes and misses the deadline. The hotfix has no estimate.
    assert (rollback_option.finish_at, rollback_option.in_time) == (NOW + timedelta(minutes=8), False)
    assert (hotfix_option.finish_at, hotfix_option.in_time) == (None, None)
