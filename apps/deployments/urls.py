"""Addresses of services, their deployments, and freezes."""

from django.urls import path

from apps.accounts.bulk_import.views import bring_list
from apps.deployments.deployment_list import DEPLOYMENTS
from apps.deployments.views import (
    freezes,
    occupancy,
    redeployments,
    services,
)

app_name = "deployments"
urlpatterns = [
    path("services/", services.list_services, name="services"),
    path("services/new/", services.create_service, name="create_service"),
    path("deployments/list/", bring_list, {"kind": DEPLOYMENTS}, name="bring_deployments"),
    path("services/<slug:slug>/", services.show_service, name="service"),
    path("services/<slug:slug>/change/", services.change_service, name="change_service"),
    path("services/<slug:slug>/environments/new/", services.create_environment, name="create_environment"),
    path("services/<slug:slug>/<slug:name>/change/", services.change_environment, name="change_environment"),
    path("services/<slug:slug>/<slug:name>/deployments/new/", services.create_deployment, name="create_deployment"),
    path(
        "services/<slug:slug>/<slug:name>/deployments/<uuid:deployment_id>/verdict/",
        services.create_verdict,
        name="create_verdict",
    ),
    path("services/<slug:slug>/<slug:name>/redeployments/", redeployments.redeployments, name="redeployments"),
    path("services/<slug:slug>/<slug:name>/occupancy/", occupancy.take, name="take"),
    path("services/<slug:slug>/<slug:name>/wishes/", occupancy.ask_for, name="ask_for"),
    path("services/<slug:slug>/<slug:name>/windows/", occupancy.windows, name="windows"),
    path("occupancies/<uuid:taken_id>/end/", occupancy.give_back, name="give_back"),
    path("windows/<uuid:window_id>/cancellation/", occupancy.cancel, name="cancel_window"),
    path("services/<slug:slug>/<slug:name>/looks/", services.create_look, name="create_look"),
    path("production/<uuid:connection_id>/release/", services.release_place, name="release_place"),
    path("freezes/", freezes.freezes, name="freezes"),
    path("freezes/<uuid:freeze_id>/lifting/", freezes.create_lifting, name="create_lifting"),
]
