"""An environment is of a known kind. Production stays production, and an unknown kind counts as production."""

from __future__ import annotations

import pytest
from django.test import Client

from apps.accounts.models import Person
from apps.approvals.models import Question
from apps.approvals.requests.lifecycle import vote
from apps.deployments import lifecycle
from apps.deployments.models import Environment
from apps.deployments.overview import in_production, production_of
from apps.timeline.audit_log import SYSTEM
from apps.timeline.exceptions import Unacceptable
from apps.timeline.models import Event
from tests.accounts.factories import PersonFactory
from tests.deployments.conftest import browser, program
from tests.deployments.factories import EnvironmentFactory

PLACES = "/api/v1/services/portal/environments"
KNOWN = "production, staging, preview or development"


@pytest.fixture
def admin(ada: Person) -> Client:
    """A program of the administrator."""
    return program(ada)


def test_case_and_blanks_do_not_make_another_kind(production: Environment, admin: Client) -> None:
    made = admin.post(PLACES, {"name": "twin", "kind": " PRODUCTION "}, "application/json")
    assert (made.status_code, made.json()["kind"]) == (201, "production")


@pytest.mark.parametrize("kind", ["Prod", "live", "", "production staging"])
def test_a_word_that_is_no_kind_is_refused_with_the_list(kind: str, production: Environment, admin: Client) -> None:
    refused = admin.post(PLACES, {"name": "twin", "kind": kind}, "application/json")
    assert refused.status_code == 422
    assert refused.json()["field"] == "kind"
    assert KNOWN in refused.json()["detail"]
    assert production.service.environments.count() == 1


def test_commands_and_scripts_ask_the_same_list(production: Environment, ada: Person) -> None:
    with pytest.raises(Unacceptable, match=KNOWN):
        lifecycle.create_environment(production.service, by=ada, name="twin", kind="prod")


def test_staging_can_become_production_by_program_and_by_page(
    production: Environment, ada: Person, admin: Client
) -> None:
    for name, change in {
        "one": lambda: admin.patch(f"{PLACES}/one", {"kind": "Production"}, "application/json"),
        "two": lambda: browser(ada).post("/services/portal/two/change/", {"kind": "production"}),
    }.items():
        place = EnvironmentFactory(service=production.service, name=name, kind="staging")
        assert change().status_code in (200, 302)
        place.refresh_from_db()
        assert place.is_production
        told = Event.objects.filter(kind="environment.changed", subject_id=place.pk).get()
        assert "kind production instead of staging" in told.text


def test_production_becomes_something_else_only_when_one_more_agrees(
    production: Environment, ada: Person, admin: Client
) -> None:
    carl = PersonFactory(organisation=ada.organisation, name="Carl", roles=["cto"])
    assert admin.patch(f"{PLACES}/{production.name}", {"kind": "staging"}, "application/json").status_code == 200
    page = browser(ada).post(f"/services/portal/{production.name}/change/", {"kind": "staging"}, follow=True)
    assert "One more person has to approve: Carl" in page.content.decode()
    production.refresh_from_db()
    assert production.is_production
    question = Question.objects.get(kind="control.change")
    vote(question, by=carl, decision="approve", content_hash=question.content_hash)
    production.refresh_from_db()
    assert production.kind == "staging"


def test_what_an_earlier_version_took_for_a_kind_counts_as_production(production: Environment, ada: Person) -> None:
    old, trials = (EnvironmentFactory(service=production.service, name=name) for name in ("old", "trials"))
    Environment.objects.filter(pk=old.pk).update(kind="Live ")
    Environment.objects.filter(pk=trials.pk).update(kind="Staging")
    assert {line.environment for line in in_production(production_of(production.organisation))} == {production, old}
    page = browser(ada).get("/services/portal/old/change/").content.decode()
    assert '<option value="production" selected>' in page
    assert browser(ada).get("/services/portal/").status_code == 200


def test_a_stakeholder_reads_of_no_release_by_page_or_program(production: Environment, sam: Person) -> None:
    lifecycle.register_deployment(production, by=SYSTEM, reference="dpl_secret", version="v7.7.7")
    page, reads = browser(sam), program(sam)
    told = [page.get(at).content.decode() for at in ("/services/", "/services/portal/")]
    told += [reads.get(f"/api/v1{at}").content.decode() for at in ("/services", "/services/portal")]
    assert all("ortal" in text for text in told)
    assert not [text for text in told if "v7.7.7" in text or "dpl_secret" in text]
    assert reads.get("/api/v1/deployments").status_code == 403
