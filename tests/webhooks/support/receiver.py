"""A loopback receiver with its endpoint, and helpers that produce events."""

from dataclasses import dataclass
from functools import cache

import jsonschema
from django.db.models.functions import Now
from standardwebhooks import Webhook

from apps.incidents import lifecycle as incidents
from apps.timeline.audit_log import SYSTEM
from apps.timeline.consumers import consume_events
from apps.webhooks import worker
from apps.webhooks.models import WebhookDelivery, WebhookEndpoint
from apps.webhooks.openapi import add_webhooks
from tests.adapters.support.raw import RawServer

ENDPOINTS = "/api/v1/webhook-endpoints"
URL_TOKEN = "canary-url-token"


@dataclass
class Receiver:
    server: RawServer
    id: str
    secret: str

    @property
    def endpoint(self):
        return WebhookEndpoint.objects.get(pk=self.id)

    @property
    def api_path(self):
        return f"{ENDPOINTS}/{self.id}"

    def receive(self):
        """Run the worker and return all payloads so far, checked against their signature and OpenAPI schema."""
        deliver_webhooks()
        payloads = [Webhook(self.secret).verify(request.body, request.headers) for request in self.server.requests]
        document = build_document()
        for payload in payloads:
            body = document["webhooks"][payload["type"]]["post"]["requestBody"]["content"]["application/json"]
            jsonschema.Draft202012Validator({**body["schema"], "components": document["components"]}).validate(payload)
        return payloads

    def receive_types(self):
        return [payload["type"] for payload in self.receive()]

    def receive_titles(self):
        return [payload["data"]["title"] for payload in self.receive()]


@cache
def build_document():
    """Return only the webhooks' part of the OpenAPI document, because building all of it takes seconds."""
    document = {"components": {"schemas": {}}}
    add_webhooks(document)
    return document


def declare(environment, title="Checkout fails", **fields):
    return incidents.declare(
        environment.organisation,
        by=SYSTEM,
        title=title,
        severity="P1",
        service=environment.service,
        environment=environment,
        **fields,
    )


def retry_now():
    WebhookDelivery.objects.exclude(next_attempt_at=None).update(next_attempt_at=Now())
    WebhookEndpoint.objects.update(throttled_until=None)
    return deliver_webhooks()


def deliver_webhooks():
    """Queue the new events and send what is due, as a worker does. Return the number of attempts."""
    consume_events()
    return worker.deliver_webhooks()
