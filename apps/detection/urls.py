"""URLs for watches, alert rules, user reports and alarm verdicts."""

from django.urls import path

from apps.detection import views

app_name = "detection"
urlpatterns = [
    path("signals/", views.signal_list, name="signals"),
    path("signals/watches/", views.create_watch, name="create_watch"),
    path("signals/watches/<uuid:pk>/ending/", views.end_watch, name="create_ending"),
    path("signals/watches/<uuid:pk>/agreement/", views.request_pre_approval, name="create_agreement"),
    path("signals/watches/<uuid:pk>/revocation/", views.revoke_pre_approval, name="create_revocation"),
    path("signals/watches/<uuid:pk>/modes/", views.update_trigger_mode, name="create_mode"),
    path("rollbacks/<uuid:pk>/measured/", views.current_readings, name="measured_now"),
    path("signals/rules/", views.create_rule, name="create_rule"),
    path("signals/rules/<uuid:pk>/retirement/", views.retire_alert_rule, name="create_retirement"),
    path("signals/user-reports/", views.create_user_report, name="create_user_report"),
    path("incidents/<uuid:pk>/user-reports/", views.create_incident_report, name="create_report"),
    path("incidents/<uuid:pk>/verdict/", views.create_verdict, name="create_verdict"),
]
