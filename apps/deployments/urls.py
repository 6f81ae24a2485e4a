"""URL patterns for services, deployments and reservations."""

from django.urls import path

from apps.accounts.bulk_import.views import import_page
from apps.deployments.deployment_import import DEPLOYMENT_IMPORT
from apps.deployments.views import archiving, redeployments, reservations, service_stream, services

app_name = "deployments"
urlpatterns = [
    path("services/", services.list_services, name="services"),
    path("services/new/", services.create_service, name="create_service"),
    path("release-verification/", services.verification_settings, name="verification_settings"),
    path("archived-services/", archiving.list_archived, name="archived"),
    path("deployments/import/", import_page, {"kind": DEPLOYMENT_IMPORT}, name="import_deployments"),
    path("services/<slug:slug>/", services.service_detail, name="service"),
    path("services/<slug:slug>/stream/", service_stream.service_stream, name="service_stream"),
    path("services/<slug:slug>/now/", service_stream.service_poll, name="service_poll"),
    path("services/<slug:slug>/matrix/", service_stream.matrix_fragment, name="matrix"),
    path("services/<slug:slug>/change/", services.edit_service, name="change_service"),
    path("services/<slug:slug>/archive/", archiving.archive, name="archive_service"),
    path("services/<slug:slug>/restore/", archiving.restore, name="restore_service"),
    path("services/<slug:slug>/<slug:name>/archive/", archiving.archive, name="archive_environment"),
    path("services/<slug:slug>/<slug:name>/restore/", archiving.restore, name="restore_environment"),
    path("services/<slug:slug>/environments/new/", services.create_environment, name="create_environment"),
    path("services/<slug:slug>/<slug:name>/change/", services.edit_environment, name="change_environment"),
    path("services/<slug:slug>/<slug:name>/deployments/new/", services.create_deployment, name="create_deployment"),
    path(
        "services/<slug:slug>/<slug:name>/deployments/<uuid:deployment_id>/status/",
        services.create_verdict,
        name="update_status",
    ),
    path(
        "services/<slug:slug>/<slug:name>/deployments/<uuid:deployment_id>/verification-attempts/",
        services.verify_deployment,
        name="verify_deployment",
    ),
    path("services/<slug:slug>/<slug:name>/redeployments/", redeployments.redeployment_list, name="redeployments"),
    path("services/<slug:slug>/<slug:name>/reservation/", reservations.reserve_environment, name="reserve"),
    path(
        "services/<slug:slug>/<slug:name>/reservation-requests/", reservations.request_handover, name="request_handover"
    ),
    path("services/<slug:slug>/<slug:name>/windows/", reservations.window_list, name="windows"),
    path("reservations/<uuid:taken_id>/end/", reservations.release_reservation, name="release_reservation"),
    path("windows/<uuid:window_id>/cancellation/", reservations.window_cancel, name="cancel_window"),
    path("services/<slug:slug>/<slug:name>/sync/", services.sync_targets, name="sync_targets"),
    path(
        "production/<uuid:connection_id>/release/",
        services.release_production_accounts,
        name="release_production_accounts",
    ),
    path("production/<uuid:connection_id>/separation/", services.mark_separate, name="mark_separate"),
]
