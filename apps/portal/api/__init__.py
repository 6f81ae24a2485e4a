"""The root of the REST API and its OpenAPI document."""
