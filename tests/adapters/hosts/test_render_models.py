"""The Render adapter's requests and the simulator's responses, compared with Render's generated client."""

import json
from collections.abc import Iterator
from dataclasses import replace
from datetime import datetime
from typing import Any
from urllib.parse import parse_qs, urlsplit

import pytest

from rollback_portal.adapters.render.provider import Render
from rollback_portal.sdk.contract import ActionCall, AttemptContext
from rollback_portal.simulators import Simulators
from rollback_portal.simulators.providers.render import SERVICE_ID
from rollback_portal.simulators.shared.hosts import GOOD_VERSION
from tests.adapters.conftest import Connect
from tests.adapters.interfaces.recording import Exchange, record_exchanges


def iter_unknown_fields(value: Any) -> Iterator[str]:
    """Yield the fields of a parsed model that its class does not declare."""
    if isinstance(value, list):
        for item in value:
            yield from iter_unknown_fields(item)
    elif hasattr(value, "additional_properties"):
        yield from (f"{type(value).__name__}.{name}" for name in value.additional_properties)
        for attribute in value.__attrs_attrs__:
            yield from iter_unknown_fields(getattr(value, attribute.name))


def validate_exchange(exchange: Exchange) -> str:
    """Assert that the generated client sends the same request and parses the response. Return the operation."""
    # The package has hundreds of modules, so it is not imported during test collection.
    import httpx2
    from render.public_api import Client, models
    from render.public_api.api.deploys import list_deploys, rollback_deploy
    from render.public_api.api.services import list_events, list_services, retrieve_service, update_service

    url = urlsplit(exchange.url)
    query = {name: values[0] for name, values in parse_qs(url.query).items()}
    body = json.loads(exchange.request_body or "null")
    arguments: dict[str, Any] = {"service_id": SERVICE_ID}
    if url.path.endswith("/services"):
        operation = list_services
        arguments = {"include_previews": json.loads(query["includePreviews"])}
    elif url.path.endswith("/deploys"):
        operation = list_deploys
    elif url.path.endswith("/events"):
        operation = list_events
        arguments["type_"] = models.ServiceEventType(query["type"])
        arguments["start_time"] = datetime.fromisoformat(query["startTime"])
    elif url.path.endswith("/rollback"):
        operation = rollback_deploy
        arguments["body"] = models.RollbackDeployBody.from_dict(body)
    elif body:
        operation = update_service
        arguments["body"] = models.ServicePATCH.from_dict(body)
    else:
        operation = retrieve_service

    request = operation._get_kwargs(**arguments)
    assert (exchange.method.lower(), url.path) == (request["method"], f"/render/v1{request['url']}")
    assert set(query) == set(request.get("params", ()))
    assert list(iter_unknown_fields(arguments.get("body"))) == []

    client = Client(base_url="", raise_on_unexpected_status=True)  # only parses
    response = httpx2.Response(exchange.status, content=exchange.response_body)
    parsed = operation._parse_response(client=client, response=response)
    # The client parses a union as the first member that fits, so parse these again as the member that applies.
    event_models = {"deploy_started": models.DeployStarted, "instance_count_changed": models.InstanceCountChanged}
    for item in parsed if isinstance(parsed, list) else [parsed]:
        if operation is list_events:
            item.event.details = event_models[query["type"]].from_dict(item.event.details.to_dict())
        service = getattr(item, "service", item)
        if isinstance(service, models.Service):
            service.service_details = models.WebServiceDetails.from_dict(service.service_details.to_dict())
    assert list(iter_unknown_fields(parsed)) == []
    return operation.__name__


@pytest.mark.parametrize(("image_tag", "operation_count"), [("", 6), ("version", 5)])
def test_exchanges_match_the_generated_client(
    connect: Connect, simulators: Simulators, attempt_context: AttemptContext, image_tag: str, operation_count: int
) -> None:
    provider, access = Render(), connect("render")
    simulators.update_settings("render", image_tag=image_tag)
    simulators.run_action("render", "scale", instances=3)
    call = ActionCall("rollback", {"deployment": simulators.run_action("render", "report")["references"][GOOD_VERSION]})
    exchanges: list[Exchange] = []
    with record_exchanges(exchanges):
        provider.discover_resources(access)
        provider.resolve_parameters(access, call)
        simulators.run_action("render", "fail_next_rollout")
        for action in ("rollback", "rollback", "promote"):
            provider.apply(access, replace(call, action=action), attempt_context)
            simulators.advance(60)
        simulators.update_settings("render", credentials_expired=True)
        provider.check_connection(access)
    assert len({validate_exchange(exchange) for exchange in exchanges}) == operation_count
