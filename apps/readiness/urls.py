"""URLs for rollback readiness."""

from django.urls import path

from apps.readiness import views

app_name = "readiness"
urlpatterns = [
    path("services/<slug:slug>/<slug:name>/readiness-checks/", views.check_again, name="check"),
    path("services/<slug:slug>/<slug:name>/readiness-overrides/", views.override_gate, name="override"),
    path("services/<slug:slug>/<slug:name>/fix/", views.name_fix, name="fix"),
    path("services/<slug:slug>/<slug:name>/rollback-target/", views.use_target, name="use_target"),
    path("services/<slug:slug>/<slug:name>/no-database/", views.record_no_database, name="record_no_database"),
    path("services/<slug:slug>/readiness/", views.poll_sections, name="sections"),
    path("production/<uuid:connection_id>/separation/", views.mark_separate, name="mark_separate"),
]
