"""URLs for watches, alerts, alert rules, user reports, alarm verdicts and failed verifications."""

from django.urls import path

from apps.detection.views import alert_views, automatic_rollbacks, failure_views

app_name = "detection"
urlpatterns = [
    path("automatic-rollbacks/", automatic_rollbacks.signal_list, name="automatic_rollbacks"),
    path("automatic-rollbacks/monitors/", automatic_rollbacks.create_watch, name="create_watch"),
    path("automatic-rollbacks/monitors/<uuid:pk>/removal/", automatic_rollbacks.end_watch, name="end_watch"),
    path(
        "automatic-rollbacks/monitors/<uuid:pk>/pre-approval/",
        automatic_rollbacks.request_pre_approval,
        name="request_pre_approval",
    ),
    path(
        "automatic-rollbacks/monitors/<uuid:pk>/revocation/",
        automatic_rollbacks.revoke_pre_approval,
        name="revoke_pre_approval",
    ),
    path(
        "automatic-rollbacks/monitors/<uuid:pk>/modes/",
        automatic_rollbacks.update_trigger_mode,
        name="update_trigger_mode",
    ),
    path("rollbacks/<uuid:pk>/metrics/", automatic_rollbacks.current_readings, name="current_readings"),
    path(
        "deployments/<uuid:deployment_id>/verification/", failure_views.failed_verification, name="failed_verification"
    ),
    path("alerts/", alert_views.alert_list, name="alerts"),
    path("alerts/<uuid:pk>/", alert_views.alert_detail, name="alert"),
    path("alerts/<uuid:pk>/rule-tests/", alert_views.create_rule_test, name="create_rule_test"),
    path("alert-rules/", automatic_rollbacks.alert_rule_list, name="alert_rules"),
    path("automatic-rollbacks/alert-rules/", automatic_rollbacks.create_rule, name="create_rule"),
    path(
        "automatic-rollbacks/alert-rules/<uuid:pk>/removal/",
        automatic_rollbacks.retire_alert_rule,
        name="retire_alert_rule",
    ),
    path("automatic-rollbacks/user-reports/", automatic_rollbacks.create_user_report, name="create_user_report"),
    path(
        "incidents/<uuid:pk>/user-reports/", automatic_rollbacks.create_incident_report, name="create_incident_report"
    ),
    path("incidents/<uuid:pk>/alert-classification/", automatic_rollbacks.create_verdict, name="classify_alert"),
]
