"""URL route for running a provider check from its connection's page."""

from django.urls import path

from apps.checks import views

app_name = "checks"
urlpatterns = [path("connections/<uuid:connection_id>/check-runs/", views.run_provider_check, name="run")]
