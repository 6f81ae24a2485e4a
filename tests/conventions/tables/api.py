"""The table of API operations."""

from apps.portal.api.root import api
from tests.conventions.tables.markdown import GeneratedTable, format_table


def build_operations_table() -> str:
    rows = [
        (f"`{method.upper()} {path.removeprefix('/api/v1')}`", operation["summary"])
        for path, methods in api.get_openapi_schema()["paths"].items()
        for method, operation in methods.items()
    ]
    return format_table(("Operation", "Summary"), rows)


TABLES = (GeneratedTable("docs/reference/api-operations.md", "operations", build_operations_table),)
