"""URL routes for rollbacks. Paths are nouns; an action is modelled as creating a resource."""

from django.urls import URLPattern, path

from apps.rollbacks.groups.views import actions as group_actions
from apps.rollbacks.groups.views import pages as group_pages
from apps.rollbacks.groups.views.proposal import new_group
from apps.rollbacks.proposals.declaration import AlertLookup
from apps.rollbacks.views import (
    actions,
    advice,
    commits,
    container_logs,
    dry_run,
    list_page,
    pages,
    panel,
    proposal,
    runner_jobs,
    step,
    still_running,
)

urlpatterns = [
    path("", list_page.rollback_list, name="list"),
    path("log/", pages.rollback_log, name="log"),
    path("advice/severity/", advice.severity_suggestion, name="severity_suggestion"),
    path("advice/<uuid:incident>/", advice.advice_page, name="advice"),
    path("advice/<uuid:incident>/now/", advice.advice_fragment, name="advice_poll"),
    path("advice/<uuid:incident>/choices/", advice.create_choice, name="create_choice"),
    path("dry-runs/<slug:slug>/", dry_run.dry_run_page, name="dry_run"),
    path("roll-forward/<uuid:environment>/", proposal.roll_forward, name="roll_forward"),
    path("groups/<uuid:pk>/", group_pages.group_detail, name="group"),
    path("groups/<uuid:pk>/stream/", group_pages.group_stream, name="group_stream"),
    path("groups/<uuid:pk>/progress/", group_pages.group_progress, name="group_progress"),
    path("groups/<uuid:pk>/controls/", group_pages.group_controls, name="group_controls"),
    path("groups/<uuid:pk>/plans/", group_actions.create_plan, name="create_group_plan"),
    path("groups/<uuid:pk>/approval/", group_actions.create_approval, name="create_group_approval"),
    path("groups/<uuid:pk>/pause/", group_actions.create_pause, name="pause_group"),
    path("groups/<uuid:pk>/resumption/", group_actions.create_resumption, name="resume_group"),
    path("groups/<uuid:pk>/cancellation/", group_actions.create_cancellation, name="cancel_group"),
    path(
        "groups/<uuid:pk>/stages/<int:position>/continuation/",
        group_actions.create_continuation,
        name="continue_group",
    ),
    path("code-changes/<uuid:environment>/", commits.code_changes_preview, name="code_changes_preview"),
    path("container-logs/<uuid:environment>/", container_logs.container_logs, name="container_logs"),
    path("environments/<uuid:environment>/", still_running.roll_back_environment, name="for_environment"),
    path("still-running/<uuid:incident>/", still_running.incident_warnings_fragment, name="incident_still_running"),
    path("<uuid:pk>/", pages.rollback_detail, name="detail"),
    path("<uuid:pk>/stream/", pages.rollback_stream, name="stream"),
    path("<uuid:pk>/progress/", pages.progress_fragments, name="progress"),
    path("<uuid:pk>/approval-form/", panel.panel_fragment, name="ballot"),
    path("<uuid:pk>/workers/", pages.worker_status_fragment, name="workers"),
    path("<uuid:pk>/still-running/", still_running.run_warnings_fragment, name="still_running"),
    path("<uuid:pk>/actions/", panel.panel_fragment, name="actions"),
    path("<uuid:pk>/code-changes/", commits.code_changes_fragment, name="code_changes"),
    path("<uuid:pk>/health/", pages.health_fragment, name="health"),
    path("<uuid:pk>/log/", pages.run_log, name="run_log"),
    path("<uuid:pk>/plan/", pages.plan_json, name="plan"),
    path("<uuid:pk>/changes/", actions.plan_changes, name="changes"),
    path("<uuid:pk>/plans/", actions.create_plan, name="create_plan"),
    path("<uuid:pk>/takeover/", actions.create_takeover, name="create_takeover"),
    path("<uuid:pk>/undo/", actions.create_undo, name="create_undo"),
    path("<uuid:pk>/flag-restorations/", actions.create_flag_restoration, name="create_flag_restoration"),
    path("<uuid:pk>/approval/", actions.create_approval, name="create_approval"),
    path("<uuid:pk>/pause/", actions.create_pause, name="pause"),
    path("<uuid:pk>/resumption/", actions.create_resumption, name="resume"),
    path("<uuid:pk>/cancellation/", actions.create_cancellation, name="cancel"),
    path("<uuid:pk>/steps/<int:position>/", step.step_decision, name="decision"),
    path("<uuid:pk>/steps/<int:position>/state-checks/", step.readings_fragment, name="readings"),
    path("<uuid:pk>/steps/<int:position>/job/", runner_jobs.job_fragment, name="job"),
    path("<uuid:pk>/steps/<int:position>/output/", runner_jobs.job_output, name="job_output"),
    path(
        "<uuid:pk>/steps/<int:position>/after-switch-output/",
        runner_jobs.after_switch_output,
        name="after_switch_output",
    ),
    path("<uuid:pk>/steps/<int:position>/decision/", step.create_decision, name="create_decision"),
]


def build_proposal_urls(alert_lookup: AlertLookup) -> list[URLPattern]:
    """Return the routes of the proposal forms, which need a lookup for alerts that this app cannot import."""
    return [
        path("new/", proposal.new_rollback, {"alert_lookup": alert_lookup}, name="new"),
        path("groups/new/", new_group, {"alert_lookup": alert_lookup}, name="new_group"),
    ]
