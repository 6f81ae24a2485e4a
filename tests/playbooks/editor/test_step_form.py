"""The fields of each kind of step, and how their input is written to the YAML."""

import re

import pytest

from apps.playbooks.definition.catalogue import get_installed_catalogue
from apps.playbooks.definition.field_names import standardise_text
from apps.playbooks.definition.playbook import CheckStep
from apps.playbooks.file_format.parser import parse
from apps.playbooks.models import Revision
from tests.adapters.support.foreign import register
from tests.editor_pages import EditorPage
from tests.playbooks.editor.conftest import CONTENT, open_page, read_content, read_draft
from tests.playbooks.examples import FULL_PLAYBOOK, MINIMAL_PLAYBOOK
from tests.playbooks.factories import RevisionFactory
from tests.playbooks.support.editor_forms import change_step
from tests.playbooks.support.shipped import load_shipped
from tests.support.clients import sign_in

TEXTS = [MINIMAL_PLAYBOOK, standardise_text(FULL_PLAYBOOK), *(playbook.text for playbook in load_shipped())]
PLAYBOOK_URL = "/playbooks/portal-release-rollback"


def test_cleared_field_is_removed_and_other_parameters_are_kept(mavericks, rae):
    RevisionFactory(organisation=mavericks, content=FULL_PLAYBOOK)
    page = EditorPage(sign_in(rae, force=True), "/playbooks/everything/draft/steps/1/")
    assert page.type({"gives_up_seconds": "", "with-prefix": "a: b\r\nc"}) == 200
    step = parse(Revision.objects.get().content).steps[0]
    assert step.timeout_seconds is None
    assert step.parameters == {**parse(FULL_PLAYBOOK).steps[0].parameters, "prefix": "a: b\nc"}


@pytest.mark.parametrize(
    "value", ["yes", "1e5", "0o7", "007", "true", "a # b", " a", "- a", "{release.version}", "é\n x\n", "~"]
)
def test_yaml_special_values_round_trip(value):
    assert parse(change_step(MINIMAL_PLAYBOOK, 5, **{"with": {"text": value}})).steps[4].parameters["text"] == value


@pytest.mark.usefixtures("playbook")
def test_step_form_saves_changes_to_draft(rae):
    page = open_page(rae, "steps/2/").fill({"name": "Clear links", "with-prefix": "link:", "gives_up_seconds": 90})
    assert page.press(operation="save") == 200
    step = read_draft().steps[1]
    assert (step.name, step.parameters, step.timeout_seconds) == ("Clear links", {"prefix": "link:"}, 90)
    assert "# not the sessions" in read_content()
    assert "Prefix changed" in page.text


def test_check_and_message_steps_have_specific_fields(mavericks, rae):
    RevisionFactory(organisation=mavericks, published=True)
    page = EditorPage(sign_in(rae, force=True), f"{PLAYBOOK_URL}/draft/steps/4/")
    assert page.type({"path": "/health", "status": 204, "within_seconds": 30}) == 200
    check = parse(Revision.objects.get(number=2).content).steps[3].check
    assert (check.path, check.status, check.within_seconds) == ("/health", 204, 30)
    page = EditorPage(page.client, f"{PLAYBOOK_URL}/draft/steps/5/")
    assert page.fill({"with-text": "{nobody.knows}"}).press(operation="save") == 422
    assert "Unknown placeholder {nobody.knows}" in page.response.context["form"].errors["with-text"][0]
    assert len(page.response.context["steps"]) == 5


@pytest.mark.usefixtures("playbook")
def test_form_for_removed_step_does_not_overwrite_another(rae, kim):
    page = open_page(rae, "steps/2/")
    open_page(kim, "steps/2/").press("removal/")
    assert page.fill({"with-prefix": "link:"}).press(operation="save") == 409
    assert [step.name for step in read_draft().steps] == ["Warn support", "Check the site"]
    assert page.keep("ours") == 200
    assert read_draft().steps == parse(CONTENT.replace("share:", "link:")).steps


def test_every_kind_of_step_has_a_form(mavericks, rae):
    """Open one step of each kind that the example and built-in playbooks use."""
    client, seen_kinds = sign_in(rae, force=True), set()
    for number, text in enumerate(TEXTS):
        positions = {get_form_kind(step): position for position, step in enumerate(parse(text).steps, 1)}
        if positions.keys() <= seen_kinds:
            continue
        steps_url = f"/playbooks/any-{number}/draft/steps"
        RevisionFactory(organisation=mavericks, content=re.sub(r"(?m)^slug: .+$", f"slug: any-{number}", text))
        for kind in positions.keys() - seen_kinds:
            assert client.get(f"{steps_url}/{positions[kind]}/").status_code == 200, (text, kind)
        seen_kinds |= positions.keys()
    assert len(seen_kinds) > 40
    assert client.get(f"{steps_url}/99/").status_code == 404


def get_form_kind(step):
    """Return the key that determines which fields the step's form has."""
    return type(step), getattr(step, "use", "") or (isinstance(step, CheckStep) and step.check.use)


def test_provider_check_form_has_field_per_parameter(mavericks, rae, monkeypatch):
    register(monkeypatch)
    check_yaml = "use: metrics.loss_share, with: {window_minutes: 5, below: 1}"
    text = MINIMAL_PLAYBOOK.replace("path: /api/health, status: 200", check_yaml)
    RevisionFactory(organisation=mavericks, content=text, published=True)
    page = EditorPage(sign_in(rae, force=True), f"{PLAYBOOK_URL}/draft/steps/4/")
    assert "Foreign check: Share of failed requests" in page.text
    assert "Upper threshold" in page.text
    assert page.type({"with-window_minutes": "10", "with-below": "0.5", "with-above": "0"}) == 200
    check = parse(Revision.objects.get(number=2).content).steps[3].check
    assert dict(check.parameters) == {"window_minutes": 10, "below": 0.5, "above": 0}
    assert [type(value) for value in check.parameters.values()] == [int, float, int]
    get_installed_catalogue.cache_clear()
