"""Ranks an incident's recovery options and explains the recommendation. Pure functions.

The recovery time objective (RTO) takes priority, then the organisation's decision matrix, then our estimate.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta
from enum import StrEnum
from math import inf

from apps.playbooks.definition import DataLoss, Recommendation, RollbackScope
from apps.playbooks.matrix import REACH_LABELS, Assessment
from apps.rollbacks.planning.schema_conflicts import NO_ALTERNATIVE_ADVICE, RecommendedRollback
from rollback_portal.sdk.durations import format_duration


class RecoveryStrategy(StrEnum):
    """The ways to handle a bad release."""

    ROLLBACK = "rollback"
    HOTFIX = "hotfix"
    LATER = "later"


STRATEGY_BY_MATRIX_ACTION = {
    Recommendation.THIS: RecoveryStrategy.ROLLBACK,
    Recommendation.HOTFIX: RecoveryStrategy.HOTFIX,
    Recommendation.LATER: RecoveryStrategy.LATER,
}
MAX_ROLLBACK_OPTIONS = 8  # few enough to compare in a hurry
REACH_ORDER, DATA_LOSS_ORDER = list(RollbackScope), list(DataLoss)  # both from least to most


@dataclass(frozen=True)
class RecoveryOffer:
    """A recovery option as it would run if started now. A rollback has a playbook.

    `run_minutes` counts from approval and is None if unknown. `estimate_source` names where that estimate comes from.
    `is_advised` is False if the default target has a schema conflict, and the offer is not the advised way around it.
    """

    strategy: RecoveryStrategy
    name: str
    playbook: str = ""
    agree_minutes: int = 0
    run_minutes: int | None = None
    reach: RollbackScope = RollbackScope.FEATURE
    data_loss: DataLoss = DataLoss.NEVER
    lost: str = ""
    who: str = ""
    impact: str = ""
    best_for: str = ""
    downtime_minutes: int | None = None
    estimate_source: str = ""
    has_unknown_migrations: bool = False
    rollback: RecommendedRollback | None = None  # the target, and how to select it on the proposal form
    schema_risk: str = ""
    has_unhandled_schema_risk: bool = False
    is_advised: bool = True

    @property
    def reach_label(self) -> str:
        return REACH_LABELS[self.reach]

    @property
    def minutes(self) -> int | None:
        """Minutes from now until recovery, including approval. None if unknown."""
        return None if self.run_minutes is None else self.agree_minutes + self.run_minutes


@dataclass(frozen=True)
class RankedOption:
    """An offer evaluated against the recovery deadline and the decision matrix. `in_time` is None if unknown."""

    offer: RecoveryOffer
    finish_at: datetime | None
    in_time: bool | None
    matrix_selected: bool

    @property
    def may_be_recommended(self) -> bool:
        return not self.offer.has_unhandled_schema_risk and (self.offer.is_advised or self.matrix_selected)


@dataclass(frozen=True)
class Advice:
    """The ranked options, the recommended one first, and the reason for the recommendation."""

    options: tuple[RankedOption, ...]
    reason: str

    @property
    def recommended(self) -> RankedOption:
        return self.options[0]

    @property
    def displayed_options(self) -> tuple[RankedOption, ...]:
        """The options to display, limited to the best `MAX_ROLLBACK_OPTIONS` rollback playbooks."""
        rollback_slugs = [
            option.offer.playbook for option in self.options if option.offer.strategy == RecoveryStrategy.ROLLBACK
        ]
        hidden_slugs = set(rollback_slugs[MAX_ROLLBACK_OPTIONS:])
        return tuple(option for option in self.options if option.offer.playbook not in hidden_slugs)


def rank_options(
    matrix_result: Assessment, offers: Iterable[RecoveryOffer], *, now: datetime, deadline: datetime
) -> Advice:
    """Rank the recovery options (`offers`), which must include a hotfix, with the recommended one first.

    `deadline` is when the recovery time objective expires.
    """
    options = sorted((_evaluate_offer(offer, matrix_result, now, deadline) for offer in offers), key=_sort_key)
    rollback = _find_first([option for option in options if option.may_be_recommended], RecoveryStrategy.ROLLBACK)
    deferral = _find_first(options, RecoveryStrategy.LATER)
    hotfix = next(option for option in options if option.offer.strategy == RecoveryStrategy.HOTFIX)

    if deferral and matrix_result.recommendations == {Recommendation.LATER}:
        recommended = deferral
    else:
        recommended = _choose_rollback_or_hotfix(matrix_result, rollback, hotfix)

    other_options = [option for option in options if option is not recommended]
    minutes_left = round((deadline - now).total_seconds() / 60)
    reason = _explain_recommendation(recommended, rollback, hotfix, matrix_result, minutes_left)
    at_risk = next((option.offer for option in options if option.offer.has_unhandled_schema_risk), None)
    if at_risk and rollback is None and recommended is hotfix:
        reason = f"{at_risk.schema_risk}. {NO_ALTERNATIVE_ADVICE}"
    return Advice(options=(recommended, *other_options), reason=reason)


def _find_first(options: Sequence[RankedOption], strategy: str) -> RankedOption | None:
    return next((option for option in options if option.offer.strategy == strategy), None)


def _evaluate_offer(offer: RecoveryOffer, matrix_result: Assessment, now: datetime, deadline: datetime) -> RankedOption:
    """Determine whether a recovery option (`offer`) meets the deadline, and whether the decision matrix chose it."""
    finish_at = None
    in_time = None
    if offer.minutes is not None:
        finish_at = now + timedelta(minutes=offer.minutes)
        in_time = finish_at <= deadline

    # The matrix recommends a rollback by naming its playbook, and other options by their kind.
    if offer.strategy == RecoveryStrategy.ROLLBACK:
        matrix_selected = offer.playbook in matrix_result.playbooks
    else:
        matrix_strategies = {STRATEGY_BY_MATRIX_ACTION[action] for action in matrix_result.recommendations}
        matrix_selected = offer.strategy in matrix_strategies
    return RankedOption(offer, finish_at, in_time, matrix_selected)


def _sort_key(option: RankedOption) -> tuple[object, ...]:
    """Sort recovery options best first. False sorts before True, so each element states a drawback."""
    offer = option.offer
    return (
        offer.has_unhandled_schema_risk,
        not option.matrix_selected,  # not recommended by the decision matrix
        not offer.is_advised,
        offer.data_loss == DataLoss.ALWAYS,
        not option.in_time,  # may miss the recovery deadline
        inf if offer.minutes is None else offer.minutes,
        REACH_ORDER.index(offer.reach),  # how much of the system it rolls back
        DATA_LOSS_ORDER.index(offer.data_loss),
        offer.name,
    )


def _choose_rollback_or_hotfix(
    matrix_result: Assessment, rollback: RankedOption | None, hotfix: RankedOption
) -> RankedOption:
    """Choose by the recovery deadline, then by the organisation's decision matrix, then by data loss and speed."""
    if rollback is None:
        return hotfix
    if hotfix.offer.minutes is None:  # no time estimate
        return rollback
    if rollback.in_time and not hotfix.in_time:
        return rollback
    if hotfix.in_time and not rollback.in_time:
        return hotfix

    # Each matrix rule belongs to a rollback playbook, so THIS ("this playbook") recommends a rollback.
    if matrix_result.recommendations == {Recommendation.THIS}:
        return rollback
    if matrix_result.recommendations == {Recommendation.HOTFIX}:
        return hotfix

    if rollback.offer.data_loss == DataLoss.ALWAYS or rollback.offer.minutes is None:
        return hotfix
    return hotfix if hotfix.offer.minutes <= rollback.offer.minutes else rollback


def _explain_recommendation(
    recommended: RankedOption,
    rollback: RankedOption | None,
    hotfix: RankedOption,
    matrix_result: Assessment,
    minutes_left: int,
) -> str:
    """Explain the recommendation by comparing the hotfix and rollback estimates with the recovery time objective.

    If the decision matrix favoured a slower option, say so first.
    """
    if hotfix.offer.minutes is None:
        hotfix_text = "A fix has no ETA"
    else:
        hotfix_text = f"A fix takes {format_duration(hotfix.offer.minutes * 60)}"
    duration = format_duration(abs(minutes_left) * 60)
    deadline_text = f"expires in {duration}" if minutes_left > 0 else f"expired {duration} ago"
    rollback_text = _format_rollback_duration(rollback)
    matrix_reason = _format_matrix_reason(recommended, rollback, hotfix, matrix_result)
    return f"{matrix_reason}{hotfix_text} and {rollback_text}. The RTO {deadline_text}."


def _format_rollback_duration(rollback: RankedOption | None) -> str:
    if rollback is None:
        return "no rollback is available"
    if rollback.offer.minutes is None:
        return "the rollback duration is unknown"
    return f"a rollback takes {format_duration(rollback.offer.minutes * 60)}"


def _format_matrix_reason(
    recommended: RankedOption, rollback: RankedOption | None, hotfix: RankedOption, matrix_result: Assessment
) -> str:
    """Return a sentence that cites the decision matrix if it chose a deferral or the slower option, or else ""."""
    strategy = recommended.offer.strategy
    if strategy == RecoveryStrategy.LATER:
        return "Your decision matrix allows deferring this to a regular release. "
    if rollback is None or hotfix.offer.minutes is None or rollback.offer.minutes is None:
        return ""
    is_hotfix_faster = hotfix.offer.minutes <= rollback.offer.minutes
    faster_strategy = RecoveryStrategy.HOTFIX if is_hotfix_faster else RecoveryStrategy.ROLLBACK
    is_slower = strategy != faster_strategy
    is_matrix_choice = bool(matrix_result.recommendations) and recommended.matrix_selected
    if is_slower and is_matrix_choice:
        return f"Your decision matrix recommends a {strategy}. "
    return ""


def find_option(options: Sequence[RankedOption], strategy: str, playbook: str = "") -> RankedOption | None:
    """Return the option with this strategy, or None. `playbook` is compared only for rollbacks."""
    if strategy == RecoveryStrategy.ROLLBACK:
        options = [option for option in options if option.offer.playbook == playbook]
    return _find_first(options, strategy)
