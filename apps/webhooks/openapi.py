"""Describes the outgoing requests in the `webhooks` section of the OpenAPI document."""

from typing import Any

from apps.webhooks.payloads import EVENT_TYPES, TEST_EVENT, EventType

HEADERS = {
    "webhook-id": "The event's ID, which is the same on every retry.",
    "webhook-timestamp": "The time of this attempt, in Unix seconds.",
    "webhook-signature": "Space-separated Standard Webhooks signatures, one for each valid secret.",
}


def add_webhooks(document: dict[str, Any]) -> None:
    """Add an operation and a data schema for each event type."""
    document["webhooks"] = {}
    for event_type in (*EVENT_TYPES, TEST_EVENT):
        schema = event_type.schema.model_json_schema(ref_template="#/components/schemas/{model}")
        nested_schemas = schema.pop("$defs", {})
        document["components"]["schemas"] |= {**nested_schemas, event_type.schema.__name__: schema}
        document["webhooks"][event_type.name] = {"post": _build_operation(event_type)}


def _build_operation(event_type: EventType) -> dict[str, object]:
    properties = {
        "type": {"type": "string", "const": event_type.name},
        "timestamp": {"type": "string", "format": "date-time", "description": "When the event happened."},
        "organisation": {"type": "string", "description": "The organisation's slug."},
        "is_drill": {"type": "boolean", "description": "Whether the event belongs to a drill's incident."},
        "data": {"$ref": f"#/components/schemas/{event_type.schema.__name__}"},
    }
    schema = {"type": "object", "properties": properties, "required": list(properties)}
    return {
        "operationId": "on_" + event_type.name.replace(".", "_"),
        "summary": event_type.name,
        "tags": ["webhooks"],
        "parameters": [
            {"name": name, "in": "header", "required": True, "description": description, "schema": {"type": "string"}}
            for name, description in HEADERS.items()
        ],
        "requestBody": {"required": True, "content": {"application/json": {"schema": schema}}},
        "responses": {
            "2XX": {"description": "Acknowledges the event"},
            "410": {"description": "Disables the endpoint"},
            "default": {"description": "The attempt failed"},
        },
    }
