"""Helpers shared by `planning/test_dry_run.py` and related tests."""

from __future__ import annotations

from typing import Any

from apps.playbooks import lifecycle
from tests.accounts.factories import PersonFactory
from tests.support.clients import make_api_client


def create_draft(scenario: Any, text: str) -> tuple[Any, Any]:
    """Return a new author and their draft."""
    author = PersonFactory(organisation=scenario.organisation, roles=["reliability-partner"])
    return author, lifecycle.create_draft(scenario.organisation, by=author, content=text)


def fetch_dry_run(author: Any, draft: Any, **query: Any) -> Any:
    url = f"/api/v1/playbooks/{draft.playbook.slug}/revisions/{draft.number}/dry-run"
    return make_api_client(author).get(url, {"service": "portal", "environment": "production", **query})
