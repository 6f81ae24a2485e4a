"""URL routes for the audit log."""

from django.urls import path

from apps.people.audit_log import views

app_name = "timeline"
urlpatterns = [path("audit/", views.audit_log_page, name="audit")]
