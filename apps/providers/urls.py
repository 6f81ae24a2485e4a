"""URL routes for connections and inbound webhooks."""

from django.urls import path

from apps.providers.views import checks, connections, webhooks

app_name = "providers"
urlpatterns = [
    path("hooks/<str:provider>/<str:source>", webhooks.receive_webhook, name="hook"),
    path("connections/", connections.list_connections, name="connections"),
    path("connections/new/", connections.choose_provider, name="choose"),
    path("connections/new/<slug:slug>/", connections.create_connection, name="create"),
    path("connections/<uuid:connection_id>/", connections.show_connection, name="connection"),
    path("connections/<uuid:connection_id>/change/", connections.edit_connection, name="change"),
    path("connections/<uuid:connection_id>/removal/", connections.remove_connection, name="remove"),
    path("connections/<uuid:connection_id>/checks/", connections.check_connection, name="check"),
    path("connections/<uuid:connection_id>/check-runs/", checks.run_provider_check, name="examination"),
    path("connections/<uuid:connection_id>/credentials/", connections.replace_credentials, name="credentials"),
]
