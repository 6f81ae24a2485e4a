"""In the example playbooks and a sample of the shipped ones, a form changes only the field that was edited."""

from __future__ import annotations

import re
from dataclasses import replace
from functools import partial

import pytest

from apps.playbooks.definition.field_names import standardise_text
from apps.playbooks.editor import drafts, sections
from apps.playbooks.editor.edit_text import read_document
from apps.playbooks.editor.section_form import SectionForm
from apps.playbooks.editor.step_form import StepForm
from apps.playbooks.file_format.parser import parse
from tests.conventions.sources import read_playbook_reference
from tests.playbooks.editor.conftest import CONTENT
from tests.playbooks.examples import FULL_PLAYBOOK, MINIMAL_PLAYBOOK, extract_slug
from tests.playbooks.factories import RevisionFactory
from tests.playbooks.support.editor_forms import build_query_dict
from tests.playbooks.support.shipped import load_shipped

EXAMPLES = [
    CONTENT,
    MINIMAL_PLAYBOOK,
    standardise_text(FULL_PLAYBOOK),
    *re.findall(r"```yaml\n(.*?)```", read_playbook_reference(), re.DOTALL),
]
SHIPPED = {playbook.definition.slug: playbook.text for playbook in load_shipped()}
# The other shipped playbooks reach no further branch of the forms.
STEP_FORM_SLUGS = [
    "partpulse-database-rollback",
    "partpulse-git-rollback",
    "partpulse-settings-rollback",
    "portal-hotfix",
    "portal-rollback",
    "pulse-feature-flag",
]
SECTION_FORM_SLUGS = ["derrimut-vercel-rollback", "go-forward", "portal-hotfix", "pulse-feature-flag"]
COMMENT_RE = re.compile(r"(?m)(?:^| )(# .*)")
NEW_NAME = "Now: another #1"
# For each section, a form field and a new value for it.
SECTION_EDITS = {
    "about": ("owner", "Platform team"),
    "use": ("when_to_use", "Nobody can pay."),
    "agreement": ("approvals-due_minutes", "7"),
    "cost": ("rto_minutes", "77"),
    "afterwards": ("records", "The changelog"),
    "checklists": ("checklists-0-items-0-text", "Sign out"),
}


def submit(build_form, data):
    form = build_form(data)
    assert form.is_valid(), form.errors
    return form.apply()


def list_removed_lines(old, new):
    new_lines = set(new.splitlines())
    return [line for line in old.splitlines() if line not in new_lines]


@pytest.mark.parametrize("content", [*EXAMPLES, *(SHIPPED[slug] for slug in STEP_FORM_SLUGS)], ids=extract_slug)
def test_step_forms_change_only_the_edited_field(mavericks, content):
    playbook = RevisionFactory(organisation=mavericks, content=content).playbook
    content = drafts.get_content(playbook)
    definition = parse(content)
    for index, step in enumerate(definition.steps):
        build_form = partial(StepForm, playbook, index + 1)
        form = build_form(None)
        assert submit(build_form, build_query_dict(form)) == content, step.name

        edited = submit(build_form, build_query_dict(form, name=NEW_NAME))
        steps = list(definition.steps)
        steps[index] = replace(step, name=NEW_NAME)
        changed_lines = [line for line in list_removed_lines(content, edited) if "verified_by" not in line]
        assert len(changed_lines) == 1, step.name
        assert COMMENT_RE.findall(edited) == COMMENT_RE.findall(content), step.name
        assert parse(edited).steps == tuple(steps)


@pytest.mark.parametrize("content", [*EXAMPLES, *(SHIPPED[slug] for slug in SECTION_FORM_SLUGS)], ids=extract_slug)
def test_section_forms_change_only_the_edited_field(mavericks, rae, content):
    playbook = RevisionFactory(organisation=mavericks, content=content).playbook
    content = drafts.get_content(playbook)
    for slug, section in sections.SECTIONS_BY_SLUG.items():
        build_form = partial(SectionForm, playbook, section, viewer=rae)
        form = build_form(None)
        assert submit(build_form, build_query_dict(form)) == content, slug

        name, value = SECTION_EDITS[slug]
        edited = submit(build_form, build_query_dict(form, **{name: value}))
        old, new = read_document(content), read_document(edited)
        assert value in edited, slug
        assert [key for key in old | new if old.get(key) != new.get(key)] == [name.partition("-")[0]]
        assert COMMENT_RE.findall(edited) == COMMENT_RE.findall(content), slug
        if "-" in name:  # the rest of a group or list keeps its lines
            assert len(list_removed_lines(content, edited)) <= 1, slug
