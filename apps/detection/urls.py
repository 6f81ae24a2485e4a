"""URLs for watches, alerts, alert rules, user reports, alarm verdicts and failed verifications."""

from django.urls import path

from apps.detection import alert_views, failure_views, views

app_name = "detection"
urlpatterns = [
    path("automatic-rollbacks/", views.signal_list, name="automatic_rollbacks"),
    path("automatic-rollbacks/monitors/", views.create_watch, name="create_watch"),
    path("automatic-rollbacks/monitors/<uuid:pk>/removal/", views.end_watch, name="end_watch"),
    path(
        "automatic-rollbacks/monitors/<uuid:pk>/pre-approval/", views.request_pre_approval, name="request_pre_approval"
    ),
    path("automatic-rollbacks/monitors/<uuid:pk>/revocation/", views.revoke_pre_approval, name="revoke_pre_approval"),
    path("automatic-rollbacks/monitors/<uuid:pk>/modes/", views.update_trigger_mode, name="update_trigger_mode"),
    path("rollbacks/<uuid:pk>/metrics/", views.current_readings, name="current_readings"),
    path(
        "deployments/<uuid:deployment_id>/verification/", failure_views.failed_verification, name="failed_verification"
    ),
    path("deployments/<uuid:deployment_id>/rollbacks/", failure_views.create_rollback, name="create_failure_rollback"),
    path("alerts/", alert_views.alert_list, name="alerts"),
    path("alerts/<uuid:pk>/", alert_views.alert_detail, name="alert"),
    path("alerts/<uuid:pk>/rule-tests/", alert_views.create_rule_test, name="create_rule_test"),
    path("alert-rules/", views.alert_rule_list, name="alert_rules"),
    path("automatic-rollbacks/alert-rules/", views.create_rule, name="create_rule"),
    path("automatic-rollbacks/alert-rules/<uuid:pk>/removal/", views.retire_alert_rule, name="retire_alert_rule"),
    path("automatic-rollbacks/user-reports/", views.create_user_report, name="create_user_report"),
    path("incidents/<uuid:pk>/user-reports/", views.create_incident_report, name="create_incident_report"),
    path("incidents/<uuid:pk>/alert-classification/", views.create_verdict, name="classify_alert"),
]
