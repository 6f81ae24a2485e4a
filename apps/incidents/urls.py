"""Addresses of the home page and of incidents."""

from django.urls import path

from apps.accounts.bulk_import.views import bring_list
from apps.incidents.client_list import CLIENTS
from apps.incidents.views import (
    closing,
    corrections,
    incidents,
    notes,
    terms,
)

app_name = "incidents"
urlpatterns = [
    path("", incidents.home, name="home"),
    path("now/stream/", incidents.home_stream, name="home_stream"),
    path("now/", incidents.home_now, name="home_now"),
    path("now/waiting/", incidents.waiting, name="waiting"),
    path("incidents/", incidents.incidents, name="incidents"),
    path("incidents/new/", incidents.new_incident, name="new"),
    path("incidents/new/parts/", incidents.parts_to_mark, name="parts_to_mark"),
    path("incidents/terms/", terms.terms, name="terms"),
    path("incidents/terms/severities/", terms.define_severities, name="define_severities"),
    path("incidents/terms/clients/", terms.name_clients, name="name_clients"),
    path("incidents/terms/clients/list/", bring_list, {"kind": CLIENTS}, name="bring_clients"),
    path("incidents/<uuid:pk>/", incidents.incident, name="incident"),
    path("incidents/<uuid:pk>/stream/", incidents.incident_stream, name="stream"),
    path("incidents/<uuid:pk>/now/", incidents.incident_now, name="now"),
    path("incidents/<uuid:pk>/next/", incidents.next_step, name="next"),
    path("incidents/<uuid:pk>/picture/", incidents.picture, name="picture"),
    path("incidents/<uuid:pk>/timeline/", incidents.timeline, name="timeline"),
    path("incidents/<uuid:pk>/notes/", notes.create_note, name="create_note"),
    path("incidents/<uuid:pk>/notes/<uuid:one>/", notes.note, name="note"),
    path("incidents/<uuid:pk>/files/<uuid:one>/", notes.attachment, name="attachment"),
    path("incidents/<uuid:pk>/severity/", corrections.create_severity, name="create_severity"),
    path("incidents/<uuid:pk>/privacy/", incidents.create_privacy_judgement, name="create_privacy_judgement"),
    path("incidents/<uuid:pk>/affected/", incidents.create_marks, name="create_marks"),
    path("incidents/<uuid:pk>/command/", corrections.create_command, name="create_command"),
    path("incidents/<uuid:pk>/cause/", corrections.create_cause, name="create_cause"),
    path("incidents/<uuid:pk>/correction/", corrections.correction, name="correction"),
    path("incidents/<uuid:pk>/reopening/", corrections.create_reopening, name="create_reopening"),
    path("incidents/<uuid:pk>/promises/", closing.promises, name="promises"),
    path("incidents/<uuid:pk>/closure/", closing.create_closure, name="create_closure"),
    path("incidents/<uuid:pk>/resolution/", incidents.create_resolution, name="create_resolution"),
]
