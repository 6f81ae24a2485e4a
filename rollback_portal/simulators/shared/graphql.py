"""GraphQL execution for simulators. Like a real server, it validates queries against the provider's schema.

A resolvable value is a scalar, a list or a dict. Callables in a dict are fields that take arguments.
"""

from collections.abc import Mapping
from functools import cache
from pathlib import Path
from typing import Any

from graphql import (
    GraphQLError,
    GraphQLResolveInfo,
    GraphQLSchema,
    OperationType,
    build_schema,
    execute_sync,
    get_operation_ast,
    parse,
    validate,
)


class FieldError(Exception):
    """A resolver error, reported as an entry in `errors`."""

    def __init__(self, message: str, **extra_fields: object) -> None:
        super().__init__(message)
        self.error = {"message": message, **extra_fields}


class InvalidQueryError(Exception):
    """The document cannot be parsed or does not validate against the schema."""


@cache
def load_schema(module_file: str) -> GraphQLSchema:
    """Load `schema.graphql` from the directory of a simulator module, given its `__file__`."""
    return build_schema((Path(module_file).parent / "schema.graphql").read_text())


def execute_request(
    body: Mapping[str, Any], schema: GraphQLSchema, roots: Mapping[str, Mapping[str, object]]
) -> dict[str, object]:
    """Execute a request body and return `{"data", "errors"?}`. Raises InvalidQueryError.

    `roots` holds the root values for "query" and "mutation".
    """
    try:
        document = parse(str(body.get("query") or ""))
    except GraphQLError as error:
        raise InvalidQueryError(error.message) from None
    if validation_errors := validate(schema, document):
        raise InvalidQueryError(validation_errors[0].message)
    result = execute_sync(
        schema,
        document,
        root_value=roots[get_operation_type(body)],
        variable_values=body.get("variables") or {},
        operation_name=body.get("operationName") or None,
        field_resolver=_resolve_field,
    )
    if not result.errors:
        return {"data": result.data}

    errors = [_format_error(error) for error in result.errors]
    # An error without a path, such as an invalid variable type, means that nothing was executed.
    if result.data is None and "path" not in errors[0]:
        raise InvalidQueryError(errors[0]["message"])
    return {"data": result.data, "errors": errors}


def get_operation_type(body: Mapping[str, Any]) -> str:
    """Return "query" or "mutation". An unparseable document counts as a query."""
    try:
        document = parse(str(body.get("query") or ""))
        operation = get_operation_ast(document, body.get("operationName") or None)
    except GraphQLError:
        return "query"
    return "mutation" if operation and operation.operation is OperationType.MUTATION else "query"


def _resolve_field(source: Any, info: GraphQLResolveInfo, **arguments: object) -> object:
    field_value = source.get(info.field_name)
    return field_value(arguments) if callable(field_value) else field_value


def _format_error(error: GraphQLError) -> dict[str, object]:
    """Format an entry of `errors`, including a FieldError's extra fields."""
    original_error = error.original_error
    extra_fields = original_error.error if isinstance(original_error, FieldError) else {}
    return {**error.formatted, **extra_fields}
