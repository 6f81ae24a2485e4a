"""Helpers shared by `webhooks/test_generic_webhook.py` and related tests."""

from __future__ import annotations

import json
from typing import Any

from django.test import Client
from django.urls import reverse

from apps.providers.models import Connection
from tests.providers.factories import ConnectionFactory

SECRET = "4f9c+1e7a/b2d8e6035aa7"
BEARER = {"Authorization": f"Bearer {SECRET}"}
FIRING = {"id": "disk", "title": "Disk is full", "status": "down"}


def create_monitor(**kwargs: Any) -> Connection:
    """Return a generic webhook connection with the secret SECRET."""
    return ConnectionFactory(provider="webhook", credentials={"webhook_secret": SECRET}, **kwargs)


def deliver(connection: Connection, body: Any, headers: dict[str, str] = BEARER, query: str = "") -> Any:
    """POST JSON, or bytes as they are, to the connection's webhook URL."""
    url = reverse("webhook", args=[connection.provider, connection.pk]) + query
    content = body if isinstance(body, bytes) else json.dumps(body)
    return Client(enforce_csrf_checks=True).post(url, content, content_type="application/json", headers=headers)
