"""Service components and dependencies."""

from __future__ import annotations

import pytest

from apps.core.exceptions import ForbiddenError, InvalidInputError
from apps.deployments.services import description
from apps.deployments.services.description import DependencySpec, change_service, parse_dependency
from apps.people.roles import changes
from apps.timeline.audit_log import SYSTEM
from tests.accounts.factories import PersonFactory
from tests.deployments.factories import ServiceFactory
from tests.support.clients import make_api_client, sign_in


@pytest.mark.parametrize(("line", "expected"), [
    ("Database: Supabase https://status.supabase.com", DependencySpec("Database", "Supabase", None, "https://status.supabase.com")),
    ("PDFKit", DependencySpec("", "PDFKit")),
    ("Mail: Postfix: ours", DependencySpec("Mail: Postfix", "ours")),
    ("  https://x.example ", DependencySpec("", "", None, "https://x.example")),
])  # fmt: skip
def test_dependency_line_is_parsed(line: str, expected: DependencySpec) -> None:
    assert parse_dependency(line, {}) == expected
    # A dependency with a name also survives a round trip through str().
    assert not expected.name or parse_dependency(str(expected), {}) == expected


def test_readded_components_keep_their_identity(production, ada) -> None:
    service = production.service
    change_service(service, by=ada, components=["Share links", "Tasks"])
    components = description.list_components(service)
    change_service(service, by=ada, components=["Tasks"])
    change_service(service, by=ada, components=["Tasks", "Share links"])
    assert description.list_components(service) == components[::-1]


def test_form_links_dependencies_to_internal_services(production, mavericks, ada, ivo) -> None:
    other = ServiceFactory(organisation=mavericks, slug="accounts", name="Accounts")
    form_data = {
        "name": "Portal",
        "rto_minutes": 30,
        "parts": "Share links",
        "dependencies": "Sign-in: accounts\nPDFKit",
    }
    client = sign_in(ada)
    assert client.post("/services/portal/change/", form_data)["Location"] == "/services/portal/"
    service_json = make_api_client(ada).get("/api/v1/services/portal").json()
    assert service_json["components"] == ["Share links"]
    assert [(dependency["name"], dependency["service"]) for dependency in service_json["dependencies"]] == [
        ("Accounts", "accounts"),
        ("PDFKit", None),
    ]
    assert "/services/portal/" in client.get(f"/services/{other.slug}/").text.partition("Dependent services")[2]
    # Only administrators can change a service, and a service cannot depend on itself.
    with pytest.raises(ForbiddenError):
        change_service(other, by=ivo, audience="Everybody")
    with pytest.raises(InvalidInputError, match="itself"):
        change_service(other, by=ada, dependencies=[DependencySpec(service=other)])


def test_dependencies_omit_services_hidden_from_viewer(production, mavericks, ada) -> None:
    hidden = ServiceFactory(organisation=mavericks, slug="secret", name="Secret")
    change_service(
        production.service, by=ada, dependencies=[DependencySpec(service=hidden), DependencySpec(name="PDFKit")]
    )
    role = changes.create_role(mavericks, by=SYSTEM, name="Guest")
    changes.set_grant(role, production.service, permission_codes=["see", "see_internal"], by=SYSTEM)
    guest = PersonFactory(organisation=mavericks, name="Gus", roles=["guest"])
    assert [str(dependency) for dependency in description.list_dependencies(production.service, guest)] == ["PDFKit"]
    assert "Secret" not in make_api_client(guest, "read").get("/api/v1/services/portal").content.decode()
