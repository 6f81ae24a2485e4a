"""Helpers shared by `test_gate_names.py` and related tests."""

from __future__ import annotations

from tests.support.clients import make_api_client


def ask(person, environment, version, **query):
    query |= {"service": "portal", "environment": environment.name, "version": version}
    return make_api_client(person, "read").get("/api/v1/gate", query).json()
