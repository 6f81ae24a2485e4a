"""What is said of a service: its parts stay with old incidents, and what it depends on leads somewhere."""

from __future__ import annotations

import pytest

from apps.accounts.roles import changes
from apps.deployments import service_description
from apps.deployments.service_description import Needed, change_service, read_line
from apps.timeline.audit_log import SYSTEM
from apps.timeline.exceptions import Forbidden, Unacceptable
from tests.accounts.factories import PersonFactory
from tests.deployments.conftest import browser, program
from tests.deployments.factories import ServiceFactory


@pytest.mark.parametrize(("line", "needed"), [
    ("Database: Supabase https://status.supabase.com", Needed("Database", "Supabase", None, "https://status.supabase.com")),
    ("PDFKit", Needed("", "PDFKit")),
    ("Mail: Postfix: ours", Needed("Mail: Postfix", "ours")),
    ("  https://x.example ", Needed("", "", None, "https://x.example")),
])  # fmt: skip
def test_a_line_is_read_as_people_write_it(line: str, needed: Needed) -> None:
    assert read_line(line, {}) == needed
    assert not needed.name or read_line(str(needed), {}) == needed


def test_parts_that_are_named_again_are_the_same_ones(production, ada) -> None:
    service = production.service
    change_service(service, by=ada, parts=["Share links", "Tasks"])
    first = service_description.parts_of(service)
    change_service(service, by=ada, parts=["Tasks"])
    change_service(service, by=ada, parts=["Tasks", "Share links"])
    assert service_description.parts_of(service) == first[::-1]


def test_a_form_leads_to_the_services_from_here(production, mavericks, ada, ivo) -> None:
    other = ServiceFactory(organisation=mavericks, slug="accounts", name="Accounts")
    sent = {"name": "Portal", "rto_minutes": 30, "parts": "Share links", "dependencies": "Sign-in: accounts\nPDFKit"}
    client = browser(ada)
    assert client.post("/services/portal/change/", sent)["Location"] == "/services/portal/"
    found = program(ada).get("/api/v1/services/portal").json()
    assert found["parts"] == ["Share links"]
    assert [(one["name"], one["service"]) for one in found["dependencies"]] == [
        ("Accounts", "accounts"),
        ("PDFKit", None),
    ]
    assert "depends on it" in " ".join(client.get(f"/services/{other.slug}/").content.decode().split())
    with pytest.raises(Forbidden):
        change_service(other, by=ivo, audience="Everybody")
    with pytest.raises(Unacceptable, match="itself"):
        change_service(other, by=ada, dependencies=[Needed(own=other)])


def test_a_service_that_somebody_does_not_see_is_not_named_to_them(production, mavericks, ada) -> None:
    hidden = ServiceFactory(organisation=mavericks, slug="secret", name="Secret")
    change_service(production.service, by=ada, dependencies=[Needed(own=hidden), Needed(name="PDFKit")])
    role = changes.create_role(mavericks, by=SYSTEM, name="Guest")
    changes.grant_in(role, production.service, rights=["see", "see_internal"], by=SYSTEM)
    guest = PersonFactory(organisation=mavericks, name="Gus", roles=["guest"])
    assert [str(one) for one in service_description.dependencies_of(production.service, guest)] == ["PDFKit"]
    assert "Secret" not in program(guest, "read").get("/api/v1/services/portal").content.decode()
