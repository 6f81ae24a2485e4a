"""GraphQL as simulators answer it: by the service's own schema, so that a slip in an adapter shows in its tests."""

from typing import Any

import pytest

from apps.providers.adapters.github.simulator import graph
from apps.providers.adapters.linear.simulator import serving
from apps.providers.simulation.graphql import Problem, Unreadable, answered, kind_of, schema_of


def told(query: str, variables: dict[str, Any] | None = None, **roots: Any) -> dict[str, Any]:
    """Answer a document to Linear whose roots have these fields."""
    return answered({"query": query, "variables": variables}, schema_of(serving.__file__), dict.fromkeys(KINDS, roots))


KINDS = ("query", "mutation")


def test_only_what_is_selected_is_answered_with_its_arguments() -> None:
    query = "query Q($n: Int = 3) { one: issues(first: $n) { ...L } } fragment L on IssueConnection { nodes { id } }"
    given = told(query, issues=lambda asked: {"nodes": [{"id": str(asked["first"]), "title": "T"}]})
    assert given == {"data": {"one": {"nodes": [{"id": "3"}]}}}


@pytest.mark.parametrize(
    ("query", "why"),
    [
        ("query { viewer { nope } }", "Cannot query field 'nope' on type 'User'"),
        ('mutation { issueCreate(input: {teamId: "t", subject: "x"}) { success } }', "unknown field 'subject'"),
        ("mutation { issueCreate(input: {}) { success } }", "required field 'teamId'"),
        ("query { viewer }", "must have a selection of subfields"),
        ("query {", "Expected Name"),
    ],
)
def test_what_the_service_does_not_know_is_refused_whole(query: str, why: str) -> None:
    with pytest.raises(Unreadable, match=why):
        told(query, viewer={"id": "1"}, issueCreate=lambda _: pytest.fail("nothing may be carried out"))


def test_a_field_of_a_variable_that_the_service_does_not_know_is_refused_whole() -> None:
    mutation = "mutation($i: RevertPullRequestInput!) { revertPullRequest(input: $i) { pullRequest { id } } }"
    roots = {"revertPullRequest": lambda _: pytest.fail("nothing may be carried out")}
    asked = {"query": mutation, "variables": {"i": {"pullRequestId": "PR_1", "heading": "x"}}}
    with pytest.raises(Unreadable, match="heading"):
        answered(asked, schema_of(graph.__file__), dict.fromkeys(KINDS, roots))


def test_a_field_that_fails_is_said_with_its_path() -> None:
    def fails(_: dict[str, Any]) -> None:
        raise Problem("No.", type="NOT_FOUND")

    error = told('{ issue(id: "1") { id } }', issue=fails)["errors"][0]
    assert (error["path"], error["type"], error["message"]) == (["issue"], "NOT_FOUND", "No.")


def test_the_operation_that_is_named_is_meant() -> None:
    text = "query A { viewer { id } } mutation B { issueArchive(id: 1) { success } }"
    assert kind_of({"query": text, "operationName": "B"}) == "mutation"
    assert kind_of({"query": text, "operationName": "A"}) == "query"
    assert kind_of({"query": "{"}) == "query"
