"""Test data for the overview."""

from uuid import uuid4

from apps.paging.lifecycle import PageCause, build_page


def create_page(incident, environment=None):
    """Create a page at the external pager's level, which has no user as its recipient."""
    cause = PageCause(str(uuid4()), incident.severity, incident.title, environment or incident.environment)
    page = build_page(incident, cause)
    page.save()
    return page
