"""Orders an incident's recovery options: the decision matrix's choice first, then by risk and duration. Pure."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta
from enum import StrEnum
from math import inf

from apps.playbooks.definition import DataLoss, Recommendation, RollbackScope
from apps.playbooks.matrix import REACH_LABELS, Assessment
from apps.rollbacks.planning.schema_conflicts import RecommendedRollback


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
STRATEGY_ORDER = list(RecoveryStrategy)
REACH_ORDER, DATA_LOSS_ORDER = list(RollbackScope), list(DataLoss)  # both from least to most


@dataclass(frozen=True)
class RecoveryOffer:
    """A recovery option as it would run if started now. A rollback has a playbook.

    `run_minutes` counts from approval and is None if unknown. `estimate_source` names where that estimate comes from.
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


def rank_options(
    matrix_result: Assessment, offers: Iterable[RecoveryOffer], *, now: datetime, deadline: datetime
) -> tuple[RankedOption, ...]:
    """Evaluate and sort the offers. `deadline` is when the recovery time objective expires."""
    return tuple(sorted((_evaluate_offer(offer, matrix_result, now, deadline) for offer in offers), key=_sort_key))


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
        offer.data_loss == DataLoss.ALWAYS,
        not option.in_time,  # may miss the recovery deadline
        inf if offer.minutes is None else offer.minutes,
        STRATEGY_ORDER.index(offer.strategy),
        REACH_ORDER.index(offer.reach),  # how much of the system it rolls back
        DATA_LOSS_ORDER.index(offer.data_loss),
        offer.name,
    )


def find_option(options: Sequence[RankedOption], strategy: str, playbook: str = "") -> RankedOption | None:
    """Return the option with this strategy, or None. `playbook` is compared only for rollbacks."""
    if strategy == RecoveryStrategy.ROLLBACK:
        options = [option for option in options if option.offer.playbook == playbook]
    return next((option for option in options if option.offer.strategy == strategy), None)
