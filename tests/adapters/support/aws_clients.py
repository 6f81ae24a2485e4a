"""boto3 clients for loopback endpoints, and validation of exchanges against botocore's service models."""

import json
import re
from collections.abc import Sequence
from typing import Any
from urllib.parse import parse_qsl, urlsplit

import boto3
import botocore.session
from botocore.config import Config
from botocore.validate import ParamValidator

from rollback_portal.simulators.shared import aws
from tests.adapters.interfaces.recording import Exchange


def create_client(service: str, url: str) -> Any:
    """Return a client with dummy credentials, so that it never consults the default credential chain."""
    assert urlsplit(url).hostname == "127.0.0.1"
    return boto3.client(
        service,
        endpoint_url=url,
        region_name=aws.REGION,
        aws_access_key_id=aws.CREDENTIALS["access_key_id"],
        aws_secret_access_key=aws.CREDENTIALS["secret_access_key"],
        config=Config(proxies={}, retries={"total_max_attempts": 1}, defaults_mode="legacy"),
    )


def assert_matches_model(service: str, operations: Sequence[str], exchanges: Sequence[Exchange]) -> None:
    """Assert that each exchange is a valid call of one of the operations, and that each operation was called."""
    model = botocore.session.get_session().get_service_model(service)
    called = set()
    for exchange in exchanges:
        matches = [name for name in operations if _is_valid_request(model.operation_model(name), exchange)]
        assert len(matches) == 1, exchange
        called.add(matches[0])
        if exchange.status == 200:
            shape = model.operation_model(matches[0]).output_shape
            report = ParamValidator().validate(json.loads(exchange.response_body), shape)
            assert not report.has_errors(), report.generate_report()
    assert called == set(operations)


def _is_valid_request(operation: Any, exchange: Exchange) -> bool:
    url = urlsplit(exchange.url)
    path_pattern = re.sub(r"\{(\w+)\}", r"(?P<\1>[^/]+)", operation.http["requestUri"].partition("?")[0])
    path = re.search(f"{path_pattern}$", url.path)
    if not path or exchange.method != operation.http["method"]:
        return False
    query = {name: int(value) if name == "MaxItems" else value for name, value in parse_qsl(url.query)}
    parameters = {**path.groupdict(), **query, **json.loads(exchange.request_body or b"{}")}
    return not ParamValidator().validate(parameters, operation.input_shape).has_errors()
