"""URL routes for connections and runners."""

from django.urls import path

from apps.providers.views import connections, field_mapping, rejections, runner_protocol, runners

app_name = "providers"
urlpatterns = [
    path("runner/v1/enrol", runner_protocol.enrol, name="runner_enrol"),
    path("runner/v1/poll", runner_protocol.poll, name="runner_poll"),
    path("runner/v1/jobs/<uuid:job_id>/start", runner_protocol.start_job, name="runner_job_start"),
    path("runner/v1/jobs/<uuid:job_id>/output", runner_protocol.receive_output, name="runner_job_output"),
    path("runner/v1/jobs/<uuid:job_id>/result", runner_protocol.receive_result, name="runner_job_result"),
    path("runners/", runners.list_runners, name="runners"),
    path("runners/new/", runners.create_runner, name="create_runner"),
    path("runners/<uuid:runner_id>/", runners.show_runner, name="runner"),
    path("runners/<uuid:runner_id>/change/", runners.edit_runner, name="edit_runner"),
    path("runners/<uuid:runner_id>/enrolment/", runners.enrolment_fragment, name="runner_enrolment"),
    path("runners/<uuid:runner_id>/enrolment-tokens/", runners.create_enrolment_token, name="create_enrolment_token"),
    path("runners/<uuid:runner_id>/revocation/", runners.revoke_runner, name="revoke_runner"),
    path("connections/", connections.list_connections, name="connections"),
    path("connections/rejected-deliveries/", rejections.rejected_delivery_list, name="rejected_deliveries"),
    path("connections/new/", connections.choose_provider, name="choose_provider"),
    path("connections/new/<slug:slug>/", connections.create_connection, name="create_connection"),
    path("connections/<uuid:connection_id>/", connections.show_connection, name="connection"),
    path("connections/<uuid:connection_id>/change/", connections.edit_connection, name="edit_connection"),
    path("connections/<uuid:connection_id>/field-mapping/", field_mapping.edit_field_mapping, name="field_mapping"),
    path("connections/<uuid:connection_id>/removal/", connections.remove_connection, name="remove_connection"),
    path("connections/<uuid:connection_id>/checks/", connections.check_connection, name="check_connection"),
    path("connections/<uuid:connection_id>/credentials/", connections.replace_credentials, name="credentials"),
    path(
        "connections/<uuid:connection_id>/credential-releases/",
        connections.request_credential_release,
        name="credential_release",
    ),
]
