"""Which settings are shown, and how validation messages name them."""

import pytest

from apps.playbooks.editor import drafts, sections, starters
from apps.playbooks.editor.section_form import SectionForm
from apps.playbooks.editor.settings_layout import split_settings
from apps.playbooks.yaml_text.writer import emit
from tests.deployments.factories import EnvironmentFactory
from tests.playbooks.editor.conftest import CONTENT, open_page, read_draft


def list_names(nodes):
    return [name for node in nodes for name in list_names(node.children) or [node.name]]


def list_visible(page):
    return list_names(page.response.context["layout"].visible)


@pytest.mark.parametrize("starting_point", starters.STARTERS)
def test_new_playbook_shows_at_most_ten_settings(mavericks, rae, starting_point):
    service = EnvironmentFactory(service__organisation=mavericks).service
    content = emit(starters.build_playbook("New", starting_point, service, rae).fields)
    playbook = drafts.create(mavericks, by=rae, content=content).playbook
    nodes = [
        node for section in sections.SETTINGS_SECTIONS for node in SectionForm(playbook, section, None, rae).layout
    ]
    layout = split_settings(nodes, ())
    assert len(list_names(layout.visible)) <= 10
    assert sorted(list_names(layout.visible + layout.folded)) == sorted(list_names(nodes))


@pytest.mark.usefixtures("playbook")
def test_changed_invalid_and_linked_settings_are_shown(rae):
    page = open_page(rae, "sections/about/?show=tags")
    assert list_visible(page) == ["name", "summary", "tags", "fits-services"]
    page.fill({"kind": "forward"}).press(operation="save")
    assert read_draft().kind == "forward"
    assert page.fill({"language": "?"}).press(operation="save") == 422
    assert list_visible(page) == ["name", "summary", "kind", "language", "fits-services"]


@pytest.mark.usefixtures("playbook")
def test_forms_use_labels_and_yaml_uses_names(rae):
    page = open_page(rae, "sections/checklists/")
    page.type({"checklists-0-items-0-due_minutes": 5, "checklists-0-items-0-due_business_days": 1})
    assert "“Due within (minutes)” or “Due within (business days)”" in page.text
    page = open_page(rae)
    page.type({"content": f"{CONTENT}      - {{text: Call, due_minutes: 5, due_business_days: 1}}\n"})
    assert "“due_minutes” or “due_business_days”" in page.text

    page.fill({"content": f"{CONTENT}approvals: {{all_of: [cto], due_minutes: 20, expires_minutes: 10}}\n"}).press()
    assert "Set expires_minutes higher than due_minutes." in page.text
    page.press(operation="publish")
    for text in (page.text, open_page(rae, "steps/1/").text):
        assert "Set “Request expiry (minutes)” higher than “Escalate after (minutes)”." in text
        assert "the role “CTO”" in text
