from apps.rollbacks.advice.dry_run import DryRun, build_unsaved_incident, simulate_in, simulate_playbook
from apps.rollbacks.advice.plan_preview import FailedRead, PlanPreview, build_anonymous_requester, preview_plan
from apps.rollbacks.advice.remedies import Remedy, list_remedies
from apps.rollbacks.advice.start_options import StartOptions
from apps.rollbacks.advice.state_panel import STATE_PANEL_ID, StatePanel, build_state_panel, get_run_action, get_urgency
from apps.rollbacks.advice.triage_form import get_declaration_context
