"""URL routes for an environment's schema page, which is part of its service's pages."""

from django.urls import path

from apps.rollbacks.views import schema

app_name = "schema"
urlpatterns = [
    path("services/<slug:slug>/<slug:name>/schema/", schema.schema_detail, name="detail"),
    path("services/<slug:slug>/<slug:name>/schema/reads/", schema.create_read, name="create_read"),
    path("services/<slug:slug>/<slug:name>/schema/exemptions/", schema.create_exemption, name="create_exemption"),
    path("connections/<uuid:connection_id>/schema-warnings/", schema.enable_warnings, name="enable_warnings"),
    path("schema-exemptions/<uuid:pk>/revocation/", schema.revoke_exemption, name="revoke_exemption"),
]
