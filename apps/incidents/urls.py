"""URLs for incidents. `apps.dashboard.urls` includes them, so that all incident pages share one namespace."""

from django.urls import path

from apps.incidents.lifecycle.client_import import CLIENT_IMPORT
from apps.incidents.views import (
    closing,
    corrections,
    environments,
    incidents,
    merging,
    notes,
    terms,
)
from apps.web.bulk_import import import_page

urlpatterns = [
    path("incidents/", incidents.incident_list, name="incidents"),
    path("incidents/new/components/", incidents.component_choices, name="component_choices"),
    path("incidents/settings/", terms.severities_and_clients, name="settings"),
    path("incidents/settings/severities/", terms.define_severities, name="define_severities"),
    path("incidents/settings/clients/", terms.update_clients, name="update_clients"),
    path("incidents/settings/clients/import/", import_page, {"kind": CLIENT_IMPORT}, name="import_clients"),
    path("incidents/<uuid:pk>/timeline/", incidents.incident_timeline_page, name="timeline"),
    path("incidents/<uuid:pk>/notes/", notes.create_note, name="create_note"),
    path("incidents/<uuid:pk>/notes/<uuid:note_id>/", notes.note_detail, name="note"),
    path("incidents/<uuid:pk>/files/<uuid:attachment_id>/", notes.download_attachment, name="attachment"),
    path("incidents/<uuid:pk>/title/", corrections.update_title, name="update_title"),
    path("incidents/<uuid:pk>/severity/", corrections.update_severity, name="update_severity"),
    path("incidents/<uuid:pk>/privacy/", incidents.update_privacy_risk, name="update_privacy_risk"),
    path("incidents/<uuid:pk>/confirmation/", incidents.confirm_reassessment, name="confirm_reassessment"),
    path("incidents/<uuid:pk>/affected/", incidents.update_affected, name="update_affected"),
    path("incidents/<uuid:pk>/environments/", environments.environment_list, name="environments"),
    path("incidents/<uuid:pk>/environments/new/", environments.add_environments, name="add_environments"),
    path(
        "incidents/<uuid:pk>/environments/<uuid:environment_id>/impact/",
        environments.update_impact,
        name="update_impact",
    ),
    path(
        "incidents/<uuid:pk>/environments/<uuid:environment_id>/removal/",
        environments.remove_environment,
        name="remove_environment",
    ),
    path("incidents/<uuid:pk>/move/", environments.move_incident, name="move"),
    path("incidents/<uuid:pk>/commander/", corrections.update_commander, name="update_commander"),
    path("incidents/<uuid:pk>/cause/", corrections.update_cause, name="update_cause"),
    path("incidents/<uuid:pk>/correction/", corrections.edit_incident, name="edit"),
    path("incidents/<uuid:pk>/merge/", merging.merge_incident, name="merge"),
    path("incidents/<uuid:pk>/reopening/", corrections.reopen_incident, name="reopen"),
    path("incidents/<uuid:pk>/closure/", closing.close_incident, name="close"),
]
