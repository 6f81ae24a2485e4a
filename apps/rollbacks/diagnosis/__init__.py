"""Says what is wrong with an environment, and what to do next. Start with `diagnosis.py`."""

from apps.rollbacks.diagnosis.actions import describe_action
from apps.rollbacks.diagnosis.codes import Action, Cause, ProblemKind, Reason
from apps.rollbacks.diagnosis.diagnosis import Diagnosis, diagnose
from apps.rollbacks.diagnosis.facts import Preloaded
from apps.rollbacks.diagnosis.failure_summary import FailureSummary, list_signals
from apps.rollbacks.diagnosis.reasons import describe_reason, format_note
from apps.rollbacks.diagnosis.recommendation import Advice, Recommendation
from apps.rollbacks.diagnosis.reports import load_reports
from apps.rollbacks.diagnosis.run_advice import follow_open_run, follow_runs
from apps.rollbacks.diagnosis.runs import Run, RunPhase, list_rollbacks, load_runs, was_withdrawn
from apps.rollbacks.diagnosis.statements import ActionTaken, NextStep, Observation, Rule, StateReport
from apps.rollbacks.diagnosis.stored_decision import (
    DecisionStatus,
    StoredDecision,
    find_decision,
    find_response,
    get_decision_status,
    get_overdue_time,
    get_start_blocker,
)
