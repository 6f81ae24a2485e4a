"""URL patterns for the releases of a service."""

from django.urls import path

from apps.releases.importing.deployment_import import DEPLOYMENT_IMPORT
from apps.releases.views import learned_pages, redeployments, service_stream, services
from apps.web.bulk_import import import_page

app_name = "releases"
urlpatterns = [
    path("services/", services.list_services, name="services"),
    path("deployments/import/", import_page, {"kind": DEPLOYMENT_IMPORT}, name="import_deployments"),
    path("services/<slug:slug>/", services.service_detail, name="service"),
    path("services/<slug:slug>/stream/", service_stream.service_stream, name="service_stream"),
    path("services/<slug:slug>/now/", service_stream.service_poll, name="service_poll"),
    path("services/<slug:slug>/matrix/", service_stream.matrix_fragment, name="matrix"),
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
    path(
        "services/<slug:slug>/<slug:name>/deployments/<uuid:deployment_id>/accepted-pages/",
        services.accept_page_changes,
        name="accept_page_changes",
    ),
    path("services/<slug:slug>/<slug:name>/redeployments/", redeployments.redeployment_list, name="redeployments"),
    path("services/<slug:slug>/<slug:name>/learned-pages/", learned_pages.learned_page_list, name="learned_pages"),
    path("services/<slug:slug>/<slug:name>/learned-pages/removals/", learned_pages.remove_page, name="remove_page"),
    path("services/<slug:slug>/<slug:name>/learned-pages/adoption/", learned_pages.adopt_pages, name="adopt_pages"),
    path("services/<slug:slug>/<slug:name>/sync/", services.sync_targets, name="sync_targets"),
]
