"""URL patterns for editing services and environments, and for reservations."""

from django.urls import path

from apps.deployments.views import archiving, reservations, services

app_name = "deployments"
urlpatterns = [
    path("services/new/", services.create_service, name="create_service"),
    path("release-verification/", services.verification_settings, name="verification_settings"),
    path("archived-services/", archiving.list_archived, name="archived"),
    path("services/<slug:slug>/change/", services.edit_service, name="change_service"),
    path("services/<slug:slug>/archive/", archiving.archive, name="archive_service"),
    path("services/<slug:slug>/restore/", archiving.restore, name="restore_service"),
    path("services/<slug:slug>/<slug:name>/archive/", archiving.archive, name="archive_environment"),
    path("services/<slug:slug>/<slug:name>/restore/", archiving.restore, name="restore_environment"),
    path("services/<slug:slug>/environments/new/", services.create_environment, name="create_environment"),
    path("services/<slug:slug>/<slug:name>/change/", services.edit_environment, name="change_environment"),
    path("services/<slug:slug>/<slug:name>/reservation/", reservations.reserve_environment, name="reserve"),
    path(
        "services/<slug:slug>/<slug:name>/reservation-requests/", reservations.request_handover, name="request_handover"
    ),
    path("services/<slug:slug>/<slug:name>/windows/", reservations.window_list, name="windows"),
    path("reservations/<uuid:taken_id>/end/", reservations.release_reservation, name="release_reservation"),
    path("windows/<uuid:window_id>/cancellation/", reservations.window_cancel, name="cancel_window"),
    path(
        "production/<uuid:connection_id>/release/",
        services.release_production_accounts,
        name="release_production_accounts",
    ),
]
