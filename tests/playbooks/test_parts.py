"""Every part of a playbook is a page of fields; saving one changes what it says and no other line."""

from __future__ import annotations

import re
from typing import Any

import pytest
from django.http import QueryDict

from apps.playbooks import lifecycle
from apps.playbooks.editor import drafts, sections
from apps.playbooks.editor.form_fields import Offered
from apps.playbooks.editor.form_shapes import shapes
from apps.playbooks.editor.section_form import PartForm
from apps.playbooks.file_format.parser import parse
from apps.playbooks.file_format.writer import document
from apps.playbooks.models import Revision
from apps.playbooks.shipped import shipped
from tests.conventions.sources import document as page_of
from tests.playbooks.conftest import browser
from tests.playbooks.examples import FULLEST, SMALLEST, slug_of
from tests.playbooks.factories import RevisionFactory

HOME = "/playbooks/portal-release-rollback/draft/parts"
GUIDE = page_of("write-a-playbook.md")
EXAMPLES = [SMALLEST, FULLEST, *re.findall(r"```yaml\n(.*?)```", GUIDE, re.DOTALL), *(one.text for one in shipped())]


def form_of(part: sections.Part, content: str, data: QueryDict | None = None) -> PartForm:
    return PartForm(part.shapes, sections.said_in(part, content), Offered(), data)


def posted(form: PartForm, **changed: Any) -> dict[str, list[str]]:
    """Return the same for the test's browser, which would take only the last value of each field."""
    return dict(sent(form, **changed).lists())


def sent(form: PartForm, **changed: Any) -> QueryDict:
    """Return what a browser would send for a form, with these fields changed."""
    data = QueryDict(mutable=True)
    for name in form.fields:
        value = form[name].field.prepare_value(form[name].value()) if name not in changed else changed[name]
        if value is True:
            data[name] = "on"
        elif isinstance(value, (list, tuple)):
            data.setlist(name, [str(one) for one in value])
        elif value is not None and value is not False:
            data[name] = str(value)
    for name in changed.keys() - form.fields.keys():
        data[name] = changed[name]
    return data


def test_every_field_of_a_playbook_stands_on_one_page() -> None:
    placed = [name for part in sections.PARTS for name in part.fields]
    assert len(placed) == len(set(placed))
    assert set(shapes()) - set(placed) == {"version", "slug", "steps", "description"}


@pytest.mark.parametrize("content", EXAMPLES, ids=slug_of)
def test_a_form_that_nobody_changed_changes_nothing(content: str) -> None:
    for part in sections.PARTS:
        form = form_of(part, content, sent(form_of(part, content)))
        assert form.is_valid(), (part.slug, form.errors)
        assert sections.put(part, content, form.said()) == content, part.slug


@pytest.fixture
def saved(mavericks: Any) -> Revision:
    return RevisionFactory(organisation=mavericks, published=True)


def test_a_part_is_saved_into_the_draft(saved: Revision, rae: Any) -> None:
    client = browser(rae)
    page = client.get(f"{HOME}/agreement/").context["form"]
    client.post(f"{HOME}/agreement/", posted(page, **{"approvals-due_minutes": "7"}))
    draft = Revision.objects.get(number=2)
    assert parse(draft.content).approvals.due_minutes == 7
    assert draft.content == SMALLEST.replace("due_minutes: 5", "due_minutes: 7")


def test_a_mistake_is_told_at_its_field_and_nothing_is_lost(saved: Revision, rae: Any) -> None:
    client = browser(rae)
    asked = client.post(f"{HOME}/about/", posted(client.get(f"{HOME}/about/").context["form"], more="contacts"))
    wrong = {"contacts-0-name": "Payments", "contacts-0-email": "nowhere"}
    answer = client.post(f"{HOME}/about/", posted(asked.context["form"], **wrong))
    assert answer.status_code == 422
    assert "one address" in answer.context["form"].errors["contacts-0-email"][0]
    assert Revision.objects.count() == 1
    again = client.get(f"{HOME}/about/")
    assert 'value="nowhere"' in again.content.decode()
    assert "have not saved it" in again.content.decode()
    client.post(f"{HOME}/about/", posted(again.context["form"], **{"contacts-0-email": "pay@example.com"}))
    assert parse(Revision.objects.get(number=2).content).contacts[0].email == "pay@example.com"
    assert "have not saved it" not in client.get(f"{HOME}/about/").content.decode()


def test_two_people_lose_nothing_and_see_each_other_in_one_part(saved: Revision, rae: Any, ada: Any) -> None:
    one, other = browser(rae), browser(ada)
    cost, about = (client.get(f"{HOME}/{part}/").context["form"] for client, part in ((one, "cost"), (other, "about")))
    late = one.get(f"{HOME}/about/").context["form"]
    assert one.post(f"{HOME}/cost/", posted(cost, rto_minutes="60")).status_code == 302
    assert other.post(f"{HOME}/about/", posted(about, owner="Ada")).status_code == 302
    refused = one.post(f"{HOME}/about/", posted(late, owner="Rae"))
    assert refused.status_code == 409
    assert "it was Ada, now Rae" in refused.content.decode()
    assert one.post(f"{HOME}/about/", posted(refused.context["form"])).status_code == 302
    said = parse(Revision.objects.get(number=2).content)
    assert (said.rto_minutes, said.owner) == (60, "Rae")


def test_rows_come_and_go(saved: Revision, rae: Any) -> None:
    lifecycle.draft(saved.organisation, by=rae, content=FULLEST.replace(parse(FULLEST).slug, saved.playbook.slug, 1))
    client = browser(rae)
    form = client.get(f"{HOME}/messages/").context["form"]
    rows = len(form.layout[0].rows)
    assert (
        len(client.post(f"{HOME}/messages/", posted(form, more="messages")).context["form"].layout[0].rows) == rows + 1
    )
    less = client.post(f"{HOME}/messages/", posted(form, less="messages-0"))
    assert len(less.context["form"].layout[0].rows) == rows - 1


@pytest.mark.parametrize(
    ("written", "chosen", "meant"),
    [
        ("all_of: [], told_after: [cto]", {"who": ""}, "told_after: [cto]"),
        ("all_of: [], due_minutes: 5", {"who": "any", "voters": ["cto"]}, "any_of: [cto], due_minutes: 5"),
        ("any_of: [cto], due_minutes: 5", {"who": "nobody"}, "all_of: [], due_minutes: 5"),
        ("all_of: [], due_minutes: 5", {"due_minutes": "7"}, "all_of: [], due_minutes: 7"),
    ],
)
def test_who_must_agree_is_what_was_chosen_last(written: str, chosen: dict[str, Any], meant: str) -> None:
    part, old = sections.BY_SLUG["agreement"], "all_of: [founder, client-success-lead], due_minutes: 5"
    content = SMALLEST.replace(old, f"any_of: [founder], by_severity: {{P0: {{{written}}}}}")
    changed = {f"approvals-by_severity-P0-{name}": value for name, value in chosen.items()}
    offered = Offered(roles=[("cto", "CTO")])
    data = sent(PartForm(part.shapes, sections.said_in(part, content), offered), **changed)
    form = PartForm(part.shapes, sections.said_in(part, content), offered, data)
    assert form.is_valid(), form.errors
    saved = sections.put(part, content, form.said())
    assert sections.said_in(part, saved) == sections.said_in(part, content.replace(written, meant))


@pytest.mark.parametrize("who", ["all", "any"])
def test_roles_must_be_chosen_where_some_must_agree(who: str) -> None:
    part = sections.BY_SLUG["agreement"]
    form = form_of(part, SMALLEST, sent(form_of(part, SMALLEST), **{"approvals-who": who, "approvals-voters": []}))
    assert list(form.errors) == ["approvals-voters"]


def test_nobody_has_to_agree_only_where_somebody_said_so(saved: Revision, rae: Any) -> None:
    content, _ = drafts.starting_text(saved.playbook)
    part = sections.BY_SLUG["agreement"]
    form = form_of(part, content, sent(form_of(part, content), **{"approvals-by_severity-P0-who": "nobody"}))
    assert form.is_valid()
    said = parse(sections.put(part, content, form.said()))
    assert said.approvals_for("P0").nobody
    assert document(said)["approvals"]["all_of"] == document(parse(content))["approvals"]["all_of"]
