"""PostHog simulator: keys and tokens, HogQL, the error format, flag ids and URL pagination."""

import gzip
import json
from typing import Any

import pytest

from rollback_portal.simulators import Simulators
from tests.simulators.fixtures import RawResponse, send_request


class PostHog:
    """PostHog API client for Motion Mavericks."""

    def __init__(self, simulators: Simulators) -> None:
        self.base = simulators.get_url("posthog")
        description = simulators.account("posthog")
        self.key = description["credentials"]["api_key"]
        self.token = description["objects"]["project_token"]
        self.project = f"/api/projects/{description['settings']['project_id']}"

    def __call__(self, path: str, method: str = "GET", data: Any = None) -> RawResponse:
        return send_request(f"{self.base}{path}", method, headers={"Authorization": f"Bearer {self.key}"}, data=data)

    def query(self, hogql: str, **query_fields: Any) -> RawResponse:
        body = {"query": {"kind": "HogQLQuery", "query": hogql, **query_fields}, "refresh": "force_blocking"}
        return self(f"{self.project}/query/", "POST", body)


@pytest.fixture
def posthog(simulators: Simulators) -> PostHog:
    return PostHog(simulators)


def test_documented_per_minute_activity_query(posthog: PostHog, simulators: Simulators) -> None:
    payload = posthog.query(
        "select toStartOfMinute(timestamp) m, count(), uniq(distinct_id) from events "
        "where timestamp > now() - interval 30 minute group by m order by m limit 500"
    ).json()
    assert len(payload["results"]) == 30
    assert payload["is_cached"] is False
    assert all(len(row) == 3 for row in payload["results"])
    # A query is a read even though it is a POST, so it is not in the write journal.
    assert simulators.journal("posthog") == []


def test_placeholders_are_substituted_from_values(posthog: PostHog) -> None:
    hogql = "select countIf(event = {event}) from events where timestamp > now() - interval 300 second"
    assert posthog.query(hogql, values={"event": "$exception"}).json()["results"][0][0] > 0
    # Without a value for the placeholder, the query is rejected in PostHog's error format.
    response = posthog.query(hogql)
    assert (response.status, set(response.json())) == (400, {"type", "code", "detail", "attr"})
    assert posthog.query("drop table events").status == 400


def test_async_query_is_polled_until_complete(posthog: PostHog, simulators: Simulators) -> None:
    simulators.update_settings("posthog", async_queries=True)
    response = posthog.query("select count() from events where timestamp > now() - interval 1 hour")
    assert response.status == 202
    path = f"{posthog.project}/query/{response.json()['query_status']['id']}/"
    assert [posthog(path).json()["query_status"]["complete"] for _ in range(2)] == [False, True]
    assert posthog(path).json()["query_status"]["results"]["results"][0][0] > 0


def test_flag_is_toggled_by_id(posthog: PostHog, simulators: Simulators) -> None:
    page = posthog(f"{posthog.project}/feature_flags/").json()
    assert page["count"] == len(page["results"])
    flag = next(candidate for candidate in page["results"] if candidate["key"] == "new-share-links")
    path = f"{posthog.project}/feature_flags/{flag['id']}/"
    for _ in range(2):
        assert posthog(path, "PATCH", {"active": False}).json()["active"] is False
    # The second PATCH changed nothing.
    assert len(simulators.effects("posthog")) == 1
    payload = send_request(
        f"{posthog.base}/flags/?v=2", "POST", data={"token": posthog.token, "distinct_id": "ada"}
    ).json()
    assert payload["flags"]["new-share-links"]["enabled"] is False


def test_annotations_are_paginated_with_next_url(posthog: PostHog) -> None:
    path = f"{posthog.project}/annotations/"
    response = posthog(path, "POST", {"content": "Rolled back", "date_marker": "2026-03-01T02:15:00Z"})
    assert (response.status, response.json()["scope"]) == (201, "project")
    page = posthog(f"{path}?limit=2").json()
    assert page["results"][0]["content"] == "Rolled back"
    assert "offset=2" in page["next"]
    assert posthog(f"{path}?search=Rolled").json()["count"] == 1
    assert posthog(path, "POST", {"content": "x" * 401}).status == 400


def test_batch_accepts_plain_and_gzip_bodies(posthog: PostHog, simulators: Simulators) -> None:
    body = {"api_key": posthog.token, "batch": [{"event": "a"}, {"event": "b"}]}
    assert send_request(f"{posthog.base}/batch/", "POST", data=body).json() == {"status": 1}
    compressed = gzip.compress(json.dumps(body).encode())
    assert (
        send_request(f"{posthog.base}/batch/", "POST", headers={"Content-Encoding": "gzip"}, body=compressed).status
        == 200
    )
    # Two batches of two events.
    assert sum(effect["events"] for effect in simulators.effects("posthog")) == 4
    assert send_request(f"{posthog.base}/batch/", "POST", data={"api_key": "phc_wrong", "batch": []}).status == 401


def test_private_api_enforces_scopes_and_rejects_project_token(posthog: PostHog, simulators: Simulators) -> None:
    simulators.update_settings("posthog", scopes=["query:read"])
    response = posthog(f"{posthog.project}/annotations/")
    assert (response.status, "annotation:read" in response.json()["detail"]) == (403, True)
    assert posthog("/api/projects/41002/").status == 403  # another organisation's project
    posthog.key = posthog.token
    response = posthog(f"{posthog.project}/annotations/")
    assert (response.status, response.json()["code"]) == (401, "authentication_failed")


def test_throttled_response_sets_retry_after(posthog: PostHog, simulators: Simulators) -> None:
    simulators.inject_fault("status", slug="posthog", reads=True, status=429)
    response = posthog(f"{posthog.project}/")
    assert response.json()["type"] == "throttled_error"
    assert response.headers["retry-after"] in response.json()["detail"]
