"""Decides, from an environment's present state, what is wrong and what happens next. Start with `decision.py`."""

from apps.detection.response.actions import Action, Decision, Need, Reason
from apps.detection.response.advising import (
    IncidentRecommendation,
    recommend_briefly,
    recommend_for_environment,
    recommend_for_incident,
)
from apps.detection.response.display import (
    DecisionStatus,
    StoredDecision,
    find_decision,
    find_response,
    get_decision_status,
    get_overdue_time,
    get_start_blocker,
)
from apps.detection.response.forecast import Forecast, find_blocker, forecast_environment
from apps.detection.response.notices import FailureEnd, FailureReport
from apps.detection.response.recommendation import Advice, Recommendation, recommend
from apps.detection.response.reporting import Ending
from apps.detection.response.state import Cause, ProblemKind
from apps.detection.response.wakeups import wake, wake_if_tracked
