"""Says what was observed in an environment, what was done, and at most one next step. Start with `table.py`."""

from apps.rollbacks.diagnosis.actions import describe_action
from apps.rollbacks.diagnosis.codes import Action, Cause, ProblemKind, Reason
from apps.rollbacks.diagnosis.diagnosis import Diagnosis, diagnose
from apps.rollbacks.diagnosis.reasons import describe_reason, format_note
from apps.rollbacks.diagnosis.reports import build_reports, load_reports
from apps.rollbacks.diagnosis.runs import Run, RunPhase, list_rollbacks, load_runs, was_withdrawn
from apps.rollbacks.diagnosis.state import load_states
from apps.rollbacks.diagnosis.statements import Advice, NextStep, Observation, Rule, StateReport
from apps.rollbacks.diagnosis.stored_decision import find_decision, find_response, get_overdue_time, get_start_blocker
