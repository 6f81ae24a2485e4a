"""Stateful tests: one administrator performs random write operations, and must neither start nor silently block a run.

The operations come from the OpenAPI document, the SCIM routes and the MCP tools; HTML forms are not included. A new one
is used automatically. Add its values to `pools.py` if it needs any, or exempt it in `operations.py`.
"""
