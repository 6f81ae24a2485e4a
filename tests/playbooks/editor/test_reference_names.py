"""The editor shows names for the slugs in a playbook, and keeps the slugs as they are written."""

import pytest

from apps.core.pickers.picker import MAX_PLAIN_CHOICES
from apps.deployments.models import Service
from apps.deployments.services.archiving import archive_service
from apps.playbooks.editor.reference_names import ReferenceNames
from apps.timeline.audit_log import SYSTEM
from tests.deployments.factories import ServiceFactory
from tests.playbooks.editor.conftest import CONTENT, has_draft, open_page, read_content, read_draft
from tests.playbooks.factories import RevisionFactory
from tests.support.clients import sign_in

SCOPE = "applies_to: {organisations: [elsewhere], services: [web, gone, billing]}\n"


@pytest.fixture(autouse=True)
def scoped_playbook(mavericks):
    ServiceFactory(organisation=mavericks, slug="web", name="Storefront")
    Service.objects.update(slug="shop")  # a trigger records the former slug
    ServiceFactory(organisation=mavericks, slug="uploads", name="Uploads API")
    archive_service(ServiceFactory(organisation=mavericks, slug="billing", name="Invoices"), by=SYSTEM)
    return RevisionFactory(organisation=mavericks, content=CONTENT + SCOPE, published=True).playbook


@pytest.fixture
def many_services(mavericks):
    ServiceFactory.create_batch(MAX_PLAIN_CHOICES, organisation=mavericks)


def test_renamed_archived_and_unknown_entries_are_shown_and_kept(mavericks, rae):
    page = open_page(rae, "sections/about/")
    assert "Invoices (archived) Storefront Uploads API gone (unknown or hidden from you)" in page.text
    assert f"{mavericks.name} elsewhere (another organisation)" in page.text
    assert page.data["fits-services"] == ["billing", "web", "gone"]
    page.press(operation="save")
    assert not has_draft()
    page.type({"summary": "Clears the cache."})
    assert SCOPE in read_content()


def test_unknown_service_can_be_unchecked_and_checked_again(rae):
    page = open_page(rae, "sections/about/")
    assert page.type({"fits-services": ["uploads", "web"]}) == 200
    assert read_draft().applies_to.services == ("web", "uploads")
    assert page.type({"fits-services": ["uploads", "web", "gone"]}) == 200
    assert read_draft().applies_to.services == ("web", "uploads", "gone")


@pytest.mark.usefixtures("many_services")
def test_search_box_accepts_names_and_rejects_typing_errors(rae):
    page = open_page(rae, "sections/about/")
    assert page.data["fits-services"] == ["web", "gone", "billing", ""]
    assert page.type({"fits-services": ["web", "gone", "shop", "uploads api"]}) == 200
    assert read_draft().applies_to.services == ("web", "gone", "uploads")
    assert page.type({"fits-services": ["web", "uplaods"]}) == 422
    assert read_draft().applies_to.services == ("web", "gone", "uploads")


def test_service_that_the_viewer_cannot_see_is_not_named(mallory):
    names = ReferenceNames(mallory)
    choices = names.build_picker("services", ["shop"]).plain_choices
    assert [(choice.value, choice.text) for choice in choices] == [("shop", "shop (unknown or hidden from you)")]


def test_changes_findings_and_conflicts_use_names(mavericks, rae, kim):
    RevisionFactory(organisation=mavericks, content=CONTENT.replace("flush\nname: Cache flush", "dr\nname: Rebuild"))
    open_page(rae, "sections/afterwards/").type({"if_it_fails": "dr"})
    own_page, other_page = open_page(rae, "sections/about/"), open_page(kim, "sections/about/")
    assert own_page.type({"fits-services": ["uploads"]}) == 200
    text = open_page(rae, "steps/1/").text
    assert "Playbook “Rebuild” is not published." in text
    assert "Fallback playbook added Rebuild" in text
    assert "Storefront" in text
    other_page.type({"fits-services": ["web"]})
    assert "Uploads API" in other_page.text


def test_checklist_item_shows_the_name_of_its_role(rae):
    assert 'class="meta">Technical Lead<' in sign_in(rae, force=True).get("/playbooks/flush/").text
