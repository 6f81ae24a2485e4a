"""The base of the editor's forms, which apply their input to the YAML that they were rendered from."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import suppress

from django import forms
from django.http import QueryDict
from django.urls import reverse

from apps.accounts.models import Person
from apps.core.editing.forms import EditConflictError, ErrorRow, MergingForm
from apps.core.exceptions import ApplicationError, InvalidInputError
from apps.playbooks import lifecycle
from apps.playbooks.definition.field_names import to_stored_path
from apps.playbooks.definition.labelled_text import with_labels
from apps.playbooks.editor import drafts
from apps.playbooks.editor.edit_text import read_document, restore_comments
from apps.playbooks.editor.removals import Removal
from apps.playbooks.models import Playbook
from apps.playbooks.yaml_text.nodes import get_parent_path
from apps.playbooks.yaml_text.problems import InvalidPlaybookError, Problem


def read_base(playbook: Playbook, data: QueryDict | None) -> str:
    """Return the YAML that the submitting page was rendered from, by default the draft. Raises `ApplicationError`."""
    if data and data.get("base"):
        return lifecycle.parse_content(str(data["base"])).content
    return drafts.get_content(playbook)


class DraftForm(MergingForm):
    """Edits a part of a playbook's draft. `shown_fields` are the top-level playbook fields that its page shows.

    After a save, `own_content` is the base with the form's changes, and `saved_content` is the draft.
    """

    shown_fields: tuple[str, ...] = ()
    is_row_change = False  # the request adds, moves or removes a row, so the same form is shown again

    def __init__(self, playbook: Playbook, data: QueryDict | None) -> None:
        self.playbook = playbook
        self.base_content = self.own_content = self.saved_content = read_base(playbook, data)
        self.definition = lifecycle.parse_content(self.base_content).definition
        super().__init__(data, initial={"base": self.base_content})
        if data is not None:
            self.set_base(self.base_content)
        self.field_by_path: dict[str, str] = {}  # form field names by their path in the playbook

    def apply(self) -> str:
        """Return the base with the form's valid input applied."""
        raise NotImplementedError

    def get_url(self) -> str:
        """Return the page that shows this part of the saved draft."""
        raise NotImplementedError

    def save(self, *, by: Person, change: Callable[[str], str] | None = None) -> bool:
        """Merge the input, and then any further `change`, into the draft. Return False on errors or conflicts."""
        if not self.is_valid():
            return False
        try:
            content = self._apply_if_changed()
            content = change(content) if change else content
            self.saved_content = drafts.save(
                self.playbook, by=by, base=self.base_content, content=content, choices=self.choices
            )
        except EditConflictError as error:
            self.conflicts = error.conflicts
        except InvalidPlaybookError as error:
            self.add_problems(error.problems)
        except ApplicationError as error:
            if error.status in (403, 404):
                raise
            problems = tuple(Problem(**problem) for problem in error.extra.get("problems", ()))
            self.add_problems(problems or (Problem(error.message),))
        else:
            self.own_content = content
            self.set_base(content)
        return self.http_status == 200

    def build_removal(self, data: QueryDict) -> Removal | None:
        """After a save of `data`, return the removal of a row that it made, if any."""
        return None

    def has_valid_input(self) -> bool:
        with suppress(InvalidPlaybookError, InvalidInputError):
            return self.is_valid() and bool(self._apply_if_changed())
        return False

    @property
    def is_outdated(self) -> bool:
        """True if the saved draft has other people's changes that belong on this page."""
        if self.own_content == self.saved_content:
            return False
        own, saved = read_document(self.own_content), read_document(self.saved_content)
        return not self.shown_fields or any(own.get(name) != saved.get(name) for name in self.shown_fields)

    def add_problems(self, problems: tuple[Problem, ...]) -> None:
        """Attach each problem to the nearest form field, or else to the form."""
        for problem in problems:
            path = to_stored_path(problem.path)
            while path and path not in self.field_by_path:
                path = get_parent_path(path)
            self.add_error(self.field_by_path.get(path), with_labels(problem.message))

    def _apply_if_changed(self) -> str:
        """Ignore a mere change of notation, which would otherwise start a draft or withdraw its review."""
        content = self.apply()
        is_same = lifecycle.parse_content(content).definition == self.definition
        return self.base_content if is_same else restore_comments(content, self.base_content)


class YamlForm(DraftForm):
    """The whole playbook as YAML."""

    content = forms.CharField(
        label="Playbook YAML",
        strip=False,
        widget=forms.Textarea(
            attrs={"class": "code", "rows": 36, "spellcheck": "false", "autocapitalize": "off", "wrap": "off"}
        ),
    )

    def __init__(self, playbook: Playbook, data: QueryDict | None) -> None:
        super().__init__(playbook, data)
        self.initial["content"] = self.base_content
        self.problems: tuple[Problem, ...] = ()

    def get_url(self) -> str:
        return reverse("playbooks:draft", args=[self.playbook.slug])

    def add_problems(self, problems: tuple[Problem, ...]) -> None:
        self.problems = problems
        for problem in problems:
            self.add_error(None, problem.message)

    @property
    def error_rows(self) -> list[ErrorRow]:
        rows = [
            ErrorRow(problem.message, f"Line {problem.line}", f"line-{problem.line}" if problem.line else "")
            for problem in self.problems
        ]
        return rows or super().error_rows

    def _apply_if_changed(self) -> str:
        return lifecycle.parse_content(self.cleaned_data["content"]).content  # comments and layout count as changes
