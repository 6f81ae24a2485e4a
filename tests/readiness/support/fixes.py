"""Follows the links of readiness fixes."""

from urllib.parse import urldefrag

from apps.accounts.models import Role
from tests.accounts.factories import PersonFactory
from tests.support.clients import sign_in


def assert_fixes_open(organisation, problems):
    """Assert that each fix's page opens for a user with every role, and has the element that the link names."""
    roles = list(Role.objects.filter(organisation=organisation).values_list("slug", flat=True))
    browser = sign_in(PersonFactory(organisation=organisation, roles=roles))
    for path, anchor in {urldefrag(problem.fix.url) for problem in problems}:
        response = browser.get(path)
        assert response.status_code == 200, path
        assert not anchor or f'id="{anchor}"' in response.text, f"{path} has no #{anchor}"
