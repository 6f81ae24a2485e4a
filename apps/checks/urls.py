"""URL routes for running a provider check and for testing monitoring settings."""

from django.urls import path

from apps.checks import views

app_name = "checks"
urlpatterns = [
    path("connections/<uuid:connection_id>/check-runs/", views.run_provider_check, name="run"),
    path("services/<slug:slug>/monitoring-tests/", views.run_monitoring_test, name="test_new_monitoring"),
    path("services/<slug:slug>/<slug:name>/monitoring-tests/", views.run_monitoring_test, name="test_monitoring"),
]
