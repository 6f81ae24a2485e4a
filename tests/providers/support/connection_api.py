"""Helpers shared by `connections/test_connection_api.py` and related tests."""

from typing import Any

from django.test import Client


def post(client: Client, path: str, body: dict[str, Any]) -> Any:
    return client.post(f"/api/v1{path}", body, content_type="application/json")
