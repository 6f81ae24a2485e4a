"""URL routes for rollbacks. Paths are nouns; an action is modelled as creating a resource."""

from django.urls import path

from apps.rollbacks import views
from apps.rollbacks.groups.views import actions as group_actions
from apps.rollbacks.groups.views import pages as group_pages
from apps.rollbacks.views import runner_jobs, still_running

urlpatterns = [
    path("", views.rollback_list, name="list"),
    path("log/", views.rollback_log, name="log"),
    path("advice/severity/", views.severity_suggestion, name="severity_suggestion"),
    path("advice/<uuid:incident>/", views.advice_page, name="advice"),
    path("advice/<uuid:incident>/now/", views.advice_fragment, name="advice_poll"),
    path("advice/<uuid:incident>/choices/", views.create_choice, name="create_choice"),
    path("dry-runs/<slug:slug>/", views.dry_run_page, name="dry_run"),
    path("roll-forward/<uuid:environment>/", views.roll_forward, name="roll_forward"),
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
    path("code-changes/<uuid:environment>/", views.code_changes_preview, name="code_changes_preview"),
    path("environments/<uuid:environment>/", still_running.roll_back_environment, name="for_environment"),
    path("still-running/<uuid:incident>/", still_running.incident_warnings_fragment, name="incident_still_running"),
    path("<uuid:pk>/", views.rollback_detail, name="detail"),
    path("<uuid:pk>/stream/", views.rollback_stream, name="stream"),
    path("<uuid:pk>/progress/", views.progress_fragments, name="progress"),
    path("<uuid:pk>/approval-form/", views.panel_fragment, name="ballot"),
    path("<uuid:pk>/workers/", views.worker_status_fragment, name="workers"),
    path("<uuid:pk>/still-running/", still_running.run_warnings_fragment, name="still_running"),
    path("<uuid:pk>/actions/", views.panel_fragment, name="actions"),
    path("<uuid:pk>/code-changes/", views.code_changes_fragment, name="code_changes"),
    path("<uuid:pk>/health/", views.health_fragment, name="health"),
    path("<uuid:pk>/log/", views.run_log, name="run_log"),
    path("<uuid:pk>/plan/", views.plan_json, name="plan"),
    path("<uuid:pk>/changes/", views.plan_changes, name="changes"),
    path("<uuid:pk>/plans/", views.create_plan, name="create_plan"),
    path("<uuid:pk>/approval/", views.create_approval, name="create_approval"),
    path("<uuid:pk>/pause/", views.create_pause, name="pause"),
    path("<uuid:pk>/resumption/", views.create_resumption, name="resume"),
    path("<uuid:pk>/cancellation/", views.create_cancellation, name="cancel"),
    path("<uuid:pk>/steps/<int:position>/", views.step_decision, name="decision"),
    path("<uuid:pk>/steps/<int:position>/state-checks/", views.readings_fragment, name="readings"),
    path("<uuid:pk>/steps/<int:position>/job/", runner_jobs.job_fragment, name="job"),
    path("<uuid:pk>/steps/<int:position>/output/", runner_jobs.job_output, name="job_output"),
    path("<uuid:pk>/steps/<int:position>/decision/", views.create_decision, name="create_decision"),
]
