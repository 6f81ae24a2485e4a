"""Validation against providers' published API specifications, which the contract tests rely on."""

from tests.adapters.interfaces.excerpt import find_violations


def test_request_and_response_spec_violations_are_reported() -> None:
    url = "https://api.datadog.example/api/v1/events?start=1&size=3"
    # The arguments are the provider, method, URL, request body, response status and response body.
    assert list(find_violations("datadog", "GET", url, b"", 200, b'{"status": 7, "mood": "good"}')) == [
        "GET /api/v1/events has no parameter size",
        "GET /api/v1/events needs end",
        "GET /api/v1/events: returned status, which is not of type string",
        "GET /api/v1/events: returned an unknown field .mood",
    ]
    assert list(find_violations("datadog", "GET", "https://api.datadog.example/api/v9/query", b"", 200, b"{}")) == [
        "GET /api/v9/query is not in the interface"
    ]
