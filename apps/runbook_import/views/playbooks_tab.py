"""The Playbooks tab of the import page: the drafts of a document, and the steps and offers of the selected one."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from functools import cached_property

from apps.playbooks.commands import REQUESTABLE_OFFERS, Offer
from apps.playbooks.definition import Definition, get_installed_catalogue
from apps.playbooks.editor import ROLLBACK_USE, Connections, list_connections
from apps.playbooks.file_format import parse
from apps.playbooks.models import Document
from apps.playbooks.views import build_step_rows, format_template
from apps.runbook_import import stored_drafts
from apps.runbook_import.extraction.placeholders import BlankConverter
from apps.runbook_import.extraction.steps import DraftStep
from apps.runbook_import.importer import Outline
from apps.runbook_import.outline.instructions import Effect


@dataclass(frozen=True)
class DraftRow(stored_drafts.StoredDraft):
    """A stored draft, with its summary in the list of playbooks."""

    open_question_count: int

    @property
    def is_outdated(self) -> bool:
        """True if the next choice rebuilds it, for example because another version of the importer built it."""
        return self.draft is None and not self.is_detached

    @property
    def name(self) -> str:
        return self.draft.name if self.draft else self.definition.name

    @cached_property
    def definition(self) -> Definition:
        return parse(self.revision.content)

    @cached_property
    def step_count(self) -> int:
        if self.draft is None:
            return len(self.definition.steps)
        return sum(len(step.build_fields(BlankConverter({}))) for step in self.draft.steps)

    @property
    def is_rollback_automated(self) -> bool:
        steps = self.draft.steps if self.draft else ()
        return any(step.accepted_offer and step.accepted_offer.rolls_back for step in steps)

    @cached_property
    def automatable_step(self) -> DraftStep | None:
        """The first step whose rollback command an action can replace."""
        steps = self.draft.steps if self.draft else ()
        return next((step for step in steps if any(offer.rolls_back for offer in step.offers)), None)


@dataclass(frozen=True)
class OfferRow:
    """An offer. `missing_connection` names the provider that it needs, if no environment is connected to it."""

    offer: Offer
    missing_connection: str


@dataclass(frozen=True)
class PartRow:
    """One of the playbook steps that a step of the document becomes."""

    position: int
    name: str
    is_manual: bool
    instructions: str
    is_destructive: bool
    details: Sequence[tuple[str, str]] = ()  # none, but the template of a step expects them


@dataclass(frozen=True)
class StepRow:
    """A step of the document. `parts` are the playbook steps that it becomes, numbered from `position`."""

    step: DraftStep
    position: int
    parts: Sequence[PartRow]
    is_shared: bool
    accepted: OfferRow | None
    offers: Sequence[OfferRow]
    console_offer: OfferRow | None

    @property
    def offer_position(self) -> int:
        """The position of the part that shows the offers: the first automated one, or else the first."""
        return next((part.position for part in self.parts if not part.is_manual), self.position)


def list_draft_rows(document: Document, outline: Outline | None) -> list[DraftRow]:
    """Return the drafts imported from the document, in document order, each with its number of unanswered questions."""
    questions = outline.questions if outline else ()
    open_counts: Counter[int | None] = Counter()  # by draft key; one question can apply to several drafts
    for question in questions:
        if question.answer is None:
            open_counts.update(question.draft_keys)
    return [
        DraftRow(**vars(stored), open_question_count=open_counts[stored.key])
        for stored in stored_drafts.list_stored_drafts(document, outline)
    ]


def select_draft_row(rows: Sequence[DraftRow], slug: str) -> DraftRow | None:
    """Return the draft with this slug, or else the first whose rollback is or can be automated, or else the first."""
    for row in rows:
        if row.revision.playbook.slug == slug:
            return row
    for row in rows:
        if row.is_rollback_automated or row.automatable_step:
            return row
    return rows[0] if rows else None


def build_playbooks_context(
    document: Document, outline: Outline, rows: Sequence[DraftRow], selected: DraftRow | None
) -> dict[str, object]:
    """Return the context of the Playbooks tab, which shows the steps of one draft imported from the document."""
    context: dict[str, object] = {"selected": selected, "discarded_drafts": outline.discarded_drafts}
    if selected is None:
        return context
    if selected.draft is None:  # the document no longer yields this playbook, so show the steps as they were saved
        return context | {"stored_steps": build_step_rows(selected.definition)}
    connections = list_connections(document.organisation_id)
    step_rows = list(_iter_step_rows(selected, outline, connections))
    # The first step with a rollback command that a provider action can replace.
    automatable_row = next((row for row in step_rows if row.step is selected.automatable_step), None)
    other_draft_keys = [str(draft_row.key) for draft_row in rows if draft_row is not selected and draft_row.draft]
    return context | {
        "step_rows": step_rows,
        "automatable_row": automatable_row,
        "other_keys": " ".join(other_draft_keys),  # for the button that discards all the other drafts
        "console_offers": REQUESTABLE_OFFERS.values(),  # actions that the author may choose for a manual step
    }


def _suggest_rollback_action(step: DraftStep, connections: Connections) -> OfferRow | None:
    """Suggest the rollback action for a step that describes a rollback in prose. Return None for any other step."""
    is_automated = bool(step.accepted_offer)
    if is_automated or step.script.matches:  # a recognised shell command is not prose
        return None
    if not _reads_as_release_rollback(step):
        return None
    return _build_offer_row(REQUESTABLE_OFFERS[ROLLBACK_USE], connections)


def _iter_step_rows(row: DraftRow, outline: Outline, connections: Connections) -> Iterator[StepRow]:
    """Yield a display row for each step of the imported document, with offers (suggestions) to automate it."""
    assert row.draft is not None
    other_drafts = [draft for draft in outline.drafts if draft is not row.draft]
    lines_in_other_drafts = {step.line for draft in other_drafts for step in draft.steps}
    has_rollback_offer = row.is_rollback_automated or row.automatable_step is not None
    position = 1
    for step in row.draft.steps:
        playbook_steps = step.build_fields(BlankConverter())  # turns blanks such as <commit> into placeholders
        # One step of the document can become several playbook steps.
        parts = [_build_part_row(number, fields) for number, fields in enumerate(playbook_steps, start=position)]
        accepted = step.accepted_offer
        pending_offers = () if accepted else step.offers
        # Guess the rollback from a step's wording only if no step has an offer for it.
        rollback_suggestion = None if has_rollback_offer else _suggest_rollback_action(step, connections)
        yield StepRow(
            step=step,
            position=position,
            parts=parts,
            is_shared=step.line in lines_in_other_drafts,
            accepted=_build_offer_row(accepted, connections) if accepted else None,
            offers=[_build_offer_row(offer, connections) for offer in pending_offers],
            console_offer=rollback_suggestion,
        )
        position += len(parts)


def _build_part_row(position: int, fields: Mapping[str, object]) -> PartRow:
    """Build a display row from a playbook step's YAML fields. A manual step has its instructions under "human"."""
    name = str(fields["name"])
    instructions = format_template(str(fields.get("human", "")))
    only_repeats_name = instructions.rstrip(".") == name
    return PartRow(
        position=position,
        name=name,
        is_manual="human" in fields,
        instructions="" if only_repeats_name else instructions,
        is_destructive=fields.get("risk") == "destructive",
    )


def _reads_as_release_rollback(step: DraftStep) -> bool:
    """Return True if the step appears to roll back a release, as opposed to data."""
    if step.assessment.restores:  # a database restore
        return False
    if step.rollback_effects:
        return Effect.DATA not in step.rollback_effects
    return step.has_rollback_name


def _build_offer_row(offer: Offer, connections: Connections) -> OfferRow:
    """Return the row for an offer (an action that can automate a manual step), naming any provider still to connect."""
    role, _, _ = offer.key.partition(".")  # the connection role: "hosting" in "hosting.rollback"
    providers = {action.provider for action in get_installed_catalogue().get_actions(offer.key)}
    if role == "hosting" and offer.provider:  # the step's shell command is for one host, so only that host counts
        providers = {offer.provider}
    is_connected = any((role, provider) in connections for provider in providers)
    if is_connected or not providers:  # there is nothing to connect
        return OfferRow(offer, missing_connection="")
    return OfferRow(offer, missing_connection=offer.provider_name or "a suitable provider")
