"""The OpenAPI document describes the fields of every JSON response."""

from apps.portal.api.root import api


def test_every_json_response_has_a_named_schema():
    operations = [operation for methods in api.get_openapi_schema()["paths"].values() for operation in methods.values()]
    schemas = [
        (operation["operationId"], response["content"]["application/json"]["schema"])
        for operation in operations
        for response in operation["responses"].values()
        if "application/json" in response.get("content", {})
    ]
    assert len(schemas) > 200
    assert [name for name, schema in schemas if "#/components/schemas/" not in str(schema)] == []
