"""Simulators validate GraphQL against the provider's real schema, so adapter mistakes fail in tests."""

from typing import Any

import pytest

from rollback_portal.simulators.providers.github import graph
from rollback_portal.simulators.providers.linear import routes
from rollback_portal.simulators.shared.graphql import (
    FieldError,
    InvalidQueryError,
    execute_request,
    get_operation_type,
    load_schema,
)


def execute_query(query: str, variables: dict[str, Any] | None = None, **roots: Any) -> dict[str, Any]:
    """Execute a document against Linear's schema with these root fields."""
    return execute_request(
        {"query": query, "variables": variables}, load_schema(routes.__file__), dict.fromkeys(OPERATION_TYPES, roots)
    )


OPERATION_TYPES = ("query", "mutation")


def test_only_selected_fields_are_resolved_with_arguments() -> None:
    query = "query Q($n: Int = 3) { one: issues(first: $n) { ...L } } fragment L on IssueConnection { nodes { id } }"
    response = execute_query(query, issues=lambda arguments: {"nodes": [{"id": str(arguments["first"]), "title": "T"}]})
    assert response == {"data": {"one": {"nodes": [{"id": "3"}]}}}


@pytest.mark.parametrize(
    ("query", "expected_error"),
    [
        ("query { viewer { nope } }", "Cannot query field 'nope' on type 'User'"),
        ('mutation { issueCreate(input: {teamId: "t", subject: "x"}) { success } }', "unknown field 'subject'"),
        ("mutation { issueCreate(input: {}) { success } }", "required field 'teamId'"),
        ("query { viewer }", "must have a selection of subfields"),
        ("query {", "Expected Name"),
    ],
)
def test_invalid_document_is_rejected_before_execution(query: str, expected_error: str) -> None:
    with pytest.raises(InvalidQueryError, match=expected_error):
        execute_query(query, viewer={"id": "1"}, issueCreate=lambda _: pytest.fail("no resolver should run"))


def test_unknown_variable_field_is_rejected_before_execution() -> None:
    mutation = "mutation($i: RevertPullRequestInput!) { revertPullRequest(input: $i) { pullRequest { id } } }"
    roots = {"revertPullRequest": lambda _: pytest.fail("no resolver should run")}
    request = {"query": mutation, "variables": {"i": {"pullRequestId": "PR_1", "heading": "x"}}}
    with pytest.raises(InvalidQueryError, match="heading"):
        execute_request(request, load_schema(graph.__file__), dict.fromkeys(OPERATION_TYPES, roots))


def test_resolver_error_includes_path() -> None:
    def failing_resolver(_: dict[str, Any]) -> None:
        raise FieldError("No.", type="NOT_FOUND")

    error = execute_query('{ issue(id: "1") { id } }', issue=failing_resolver)["errors"][0]
    assert (error["path"], error["type"], error["message"]) == (["issue"], "NOT_FOUND", "No.")


def test_operation_name_selects_operation() -> None:
    text = "query A { viewer { id } } mutation B { issueArchive(id: 1) { success } }"
    assert get_operation_type({"query": text, "operationName": "B"}) == "mutation"
    assert get_operation_type({"query": text, "operationName": "A"}) == "query"
    assert get_operation_type({"query": "{"}) == "query"
