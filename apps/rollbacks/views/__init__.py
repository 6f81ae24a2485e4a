"""Views for rollback pages. They look up objects, call the domain layer and render the result."""

from apps.rollbacks.views.actions import (
    create_approval,
    create_cancellation,
    create_pause,
    create_plan,
    create_resumption,
    plan_changes,
)
from apps.rollbacks.views.advice import advice_fragment, advice_page, create_choice, severity_suggestion
from apps.rollbacks.views.commits import code_changes_fragment, code_changes_preview
from apps.rollbacks.views.dry_run import dry_run_page
from apps.rollbacks.views.list_page import rollback_list
from apps.rollbacks.views.pages import (
    health_fragment,
    plan_json,
    progress_fragments,
    rollback_detail,
    rollback_log,
    rollback_stream,
    run_log,
    worker_status_fragment,
)
from apps.rollbacks.views.panel import panel_fragment
from apps.rollbacks.views.proposal import new_rollback, roll_forward
from apps.rollbacks.views.step import create_decision, readings_fragment, step_decision
from apps.rollbacks.views.still_running import list_still_running
