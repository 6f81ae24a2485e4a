"""Orders readiness problems by severity, with the ranking that pages use for a target's risks."""

from __future__ import annotations

from apps.readiness.results import REFUSED_TARGET_CODE, CheckName, ReadinessState
from apps.rollbacks.planning import RiskCode

RISK_BY_CHECK: dict[str, RiskCode] = {
    CheckName.SCHEMA: RiskCode.SCHEMA_INCOMPATIBLE,
    CheckName.IMAGES: RiskCode.IMAGE_AT_RISK,
    CheckName.TARGET: RiskCode.IMAGE_AT_RISK,  # it expires or must be downloaded, or a newer one is gone
}
RISK_BY_CODE = {
    REFUSED_TARGET_CODE: RiskCode.MADE_WORSE,
    "target_fails": RiskCode.TRIAL_FAILED,
    "target_no_evidence": RiskCode.NO_EVIDENCE,
    "target_stale": RiskCode.STALE,
}


def rank_problem(state: ReadinessState, check_name: str, cause: str) -> tuple[int, int]:
    """Return a sort key, worst first: the state and, among the problems that are at risk, the risk to the target."""
    risk = RISK_BY_CODE.get(cause.partition(":")[0]) or RISK_BY_CHECK.get(check_name)
    risk_rank = risk.rank if risk and state == ReadinessState.AT_RISK else len(RiskCode)
    return ReadinessState.values.index(state), risk_rank
