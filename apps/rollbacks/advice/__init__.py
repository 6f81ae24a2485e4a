from apps.rollbacks.advice.buttons import Button, find_button
from apps.rollbacks.advice.dry_run import DryRun, build_unsaved_incident, simulate_in, simulate_playbook
from apps.rollbacks.advice.plan_preview import FailedRead, PlanPreview, build_anonymous_requester, preview_plan
from apps.rollbacks.advice.recommendation_panel import (
    RECOMMENDATION_CAPTION,
    RECOMMENDATION_PANEL_ID,
    build_recommendation_panel,
)
from apps.rollbacks.advice.remedies import Remedy, list_remedies
from apps.rollbacks.advice.start_options import StartOptions
from apps.rollbacks.advice.triage_form import get_declaration_context
from apps.rollbacks.advice.why import build_why, format_signals
