"""Linear simulator as the official SDK uses it: fragments, pagination, errors and both auth schemes."""

from typing import Any

import pytest

from rollback_portal.simulators import Simulators
from tests.simulators.fixtures import RawResponse, send_request

ISSUE_FRAGMENTS = """fragment Issue on Issue { __typename id identifier title url createdAt priority
  reactions { ...Reaction }
  state { id } team { id } sharedAccess { ...IssueSharedAccess } assignee { id } }
fragment Reaction on Reaction { __typename id }
fragment IssueSharedAccess on IssueSharedAccess { __typename isShared sharedWithUsers { id } }"""
CREATE_MUTATION = """mutation createIssue($input: IssueCreateInput!) { issueCreate(input: $input) { ...IssuePayload } }
fragment IssuePayload on IssuePayload { __typename issue { id } lastSyncId success }"""
LINK_MUTATION = (
    "mutation($i: AttachmentCreateInput!) { attachmentCreate(input: $i) { success attachment { id title url } } }"
)
ISSUE_ID = "6a5c0d10-c0da-45b6-ad5d-a10a0a5f9896"


class Linear:
    """Linear GraphQL client for Motion Mavericks."""

    def __init__(self, simulators: Simulators) -> None:
        description = simulators.account("linear")
        self.url = f"{simulators.get_root_url('linear')}/graphql"
        self.key, self.team = description["credentials"]["token"], description["objects"]["team_id"]

    def __call__(self, query: str, authorization: str | None = None, **variables: Any) -> RawResponse:
        headers = {"Authorization": self.key if authorization is None else authorization}
        return send_request(self.url, "POST", headers=headers, data={"query": query, "variables": variables})

    def create_issue(self, **fields: Any) -> RawResponse:
        return self(CREATE_MUTATION, input={"teamId": self.team, "title": "Share links fail", **fields})


@pytest.fixture
def linear(simulators: Simulators) -> Linear:
    return Linear(simulators)


def get_error(response: RawResponse) -> tuple[int, str]:
    """Return the status and the type of the first error."""
    return response.status, response.json()["errors"][0]["extensions"]["type"]


def test_issue_is_created_and_read_with_sdk_queries(linear: Linear) -> None:
    payload = linear.create_issue(id=ISSUE_ID).json()["data"]["issueCreate"]
    assert (payload["success"], payload["issue"]) == (True, {"id": ISSUE_ID})
    query = "query issue($id: String!) { issue(id: $id) { ...Issue } }\n" + ISSUE_FRAGMENTS
    by_id = linear(query, id=ISSUE_ID).json()["data"]["issue"]
    # The seeded issues end at MOT-12, and identifiers are case-insensitive.
    assert by_id == linear(query, id="mot-13").json()["data"]["issue"]
    assert (by_id["identifier"], by_id["reactions"], by_id["assignee"]) == ("MOT-13", [], None)
    assert by_id["sharedAccess"]["sharedWithUsers"] == []


def test_issue_id_must_be_unique_uuid4(linear: Linear, simulators: Simulators) -> None:
    linear.create_issue(id=ISSUE_ID)
    assert get_error(linear.create_issue(id=ISSUE_ID)) == (200, "invalid input")
    # A version 1 UUID.
    assert get_error(linear.create_issue(id="6a5c0d10-c0da-15b6-ad5d-a10a0a5f9896")) == (200, "invalid input")
    assert len(simulators.effects("linear")) == 1


def test_missing_entity_is_user_error(linear: Linear, simulators: Simulators) -> None:
    response = linear('query { issue(id: "MOT-999") { id } }')
    assert get_error(response) == (200, "invalid input")
    error = response.json()["errors"][0]
    assert error["message"] == "Entity not found: Issue"
    assert (error["path"], error["extensions"]["userError"]) == (["issue"], True)


def test_attachment_with_same_url_is_upserted(linear: Linear, simulators: Simulators) -> None:
    original, replacement = (
        linear(LINK_MUTATION, i={"issueId": "MOT-12", "url": "https://x.example/1", "title": title}).json()["data"]
        for title in ("One", "Two")
    )
    assert replacement["attachmentCreate"]["attachment"] == {
        **original["attachmentCreate"]["attachment"],
        "title": "Two",
    }
    lookup = linear('query { attachmentsForURL(url: "https://x.example/1") { nodes { title } } }').json()["data"]
    assert lookup["attachmentsForURL"]["nodes"] == [{"title": "Two"}]
    simulators.update_settings("linear", upserts_links=False)
    duplicate = linear(LINK_MUTATION, i={"issueId": "MOT-12", "url": "https://x.example/1", "title": "Three"})
    assert get_error(duplicate) == (200, "invalid input")


def test_lists_are_filtered_and_paged(linear: Linear) -> None:
    query = (
        "query($a: String) { issues(first: 1, after: $a) { nodes { identifier } pageInfo { hasNextPage endCursor } } }"
    )
    first_page = linear(query).json()["data"]["issues"]
    assert (first_page["nodes"], first_page["pageInfo"]["hasNextPage"]) == ([{"identifier": "MOT-12"}], True)
    second_page = linear(query, a=first_page["pageInfo"]["endCursor"]).json()["data"]["issues"]
    assert (second_page["nodes"], second_page["pageInfo"]["hasNextPage"]) == ([{"identifier": "MOT-11"}], False)
    payload = linear('query { issues(filter: { state: { name: { eq: "Todo" } } }) { nodes { identifier } } }').json()
    assert payload["data"]["issues"]["nodes"] == [{"identifier": "MOT-12"}]
    assert (
        linear('query { teams(filter: { key: { eq: "X" } }) { nodes { id } } }').json()["data"]["teams"]["nodes"] == []
    )


def test_api_key_is_sent_bare_and_oauth_token_as_bearer(linear: Linear) -> None:
    viewer = "query { viewer { name } }"
    assert linear(viewer).status == 200
    assert get_error(linear(viewer, f"Bearer {linear.key}")) == (400, "authentication error")
    assert get_error(linear(viewer, "lin_oauth_simulatedmotionmavericks")) == (400, "authentication error")
    assert linear(viewer, "Bearer lin_oauth_simulatedmotionmavericks").status == 200
    assert get_error(linear(viewer, "lin_api_nobody")) == (401, "authentication error")


@pytest.mark.parametrize(("status", "unit"), [(400, "ms"), (429, "s")])
def test_rate_limit_is_served_in_both_formats(linear: Linear, simulators: Simulators, status: int, unit: str) -> None:
    simulators.update_settings("linear", requests_left=0, limit_status=status, reset_in=unit)
    response = linear.create_issue()
    assert get_error(response) == (status, "ratelimited")
    assert response.json()["errors"][0]["extensions"]["code"] == "RATELIMITED"
    assert response.headers["x-ratelimit-requests-remaining"] == "0"
    # An epoch timestamp has 13 digits in milliseconds and 10 in seconds.
    assert len(response.headers["x-ratelimit-requests-reset"]) == (13 if unit == "ms" else 10)
    assert simulators.effects("linear") == []


def test_syntax_plan_limit_and_permission_errors(linear: Linear, simulators: Simulators) -> None:
    assert get_error(linear("query {")) == (400, "graphql error")
    # The two seeded issues already fill this limit.
    simulators.update_settings("linear", issue_limit=2)
    assert get_error(linear.create_issue()) == (200, "usage limit exceeded")
    simulators.update_settings("linear", rights="read")
    assert get_error(linear.create_issue()) == (200, "forbidden")
    assert linear("query { viewer { id } }").status == 200
