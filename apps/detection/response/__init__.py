"""Decides, from an environment's present state, what the portal does about it. Start with `decision.py`."""

from apps.detection.response.actions import Need
from apps.detection.response.forecast import Forecast, find_blocker, forecast_environment
from apps.detection.response.notices import FailureEnd, FailureReport
from apps.detection.response.reporting import Ending
from apps.detection.response.wakeups import wake, wake_if_tracked
