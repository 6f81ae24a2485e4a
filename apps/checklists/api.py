"""REST API for checklists: list an incident's checklists, assign tasks and check off items."""

from __future__ import annotations

from typing import Annotated, Literal, Self, cast
from uuid import UUID

from django.conf import settings
from django.urls import reverse
from ninja import Field, Query, Router, Status

from apps.accounts.models import Person
from apps.accounts.permission_codes import SEE_INTERNAL
from apps.accounts.permissions import get_internal_visibility, may
from apps.checklists import lifecycle
from apps.checklists.models import Checklist, Item
from apps.checklists.pagination import FollowUpList
from apps.checklists.states import STATE_BY_RESULT
from apps.incidents.api import IncidentParticipant
from apps.incidents.duplicates import build_incident_filter, get_unmerged_or_404
from apps.incidents.follow_ups import FollowUp
from apps.incidents.impact import build_run_filter, copy_for_viewer
from apps.incidents.permissions import may_lead
from apps.web import rest_api
from apps.web.requests import Request

router = Router(tags=["checklists"])

ItemState = Literal["open", "done", "not_applicable"]


class NewIncidentTask(rest_api.Body):
    """A task for one user."""

    text: str
    owner: UUID = Field(description="The assignee, who must be able to complete the incident's checklist items.")


class NewChecklistCompletion(rest_api.Body):
    """The result for a checklist item, with an optional note and evidence."""

    result: Annotated[str, rest_api.OneOf(STATE_BY_RESULT)]
    note: str = ""
    evidence: str = ""


class ChecklistCompletion(rest_api.ResponseSchema):
    """A result that a user set for a checklist item."""

    id: UUID
    result: Literal["done", "not_applicable", "undone"]
    note: str
    evidence: str
    person: IncidentParticipant
    at: rest_api.PreciseTimestamp


class ChecklistItemResponse(rest_api.ResponseSchema):
    """A checklist item."""

    id: UUID
    position: int
    text: str
    hint: str
    role: str | None = Field(description="The slug of the role that it is assigned to.")
    owner: IncidentParticipant | None
    is_owner_deactivated: bool
    due_at: rest_api.PreciseTimestamp | None
    state: ItemState
    completion: ChecklistCompletion | None = Field(description="The latest result.")
    html_url: str

    @classmethod
    def from_model(cls, item: Item) -> Self:
        completion = item.latest_completion
        return cls.from_row(
            item,
            role=item.role or None,
            owner=IncidentParticipant.model_validate(item.owner) if item.owner else None,
            is_owner_deactivated=item.owner is not None and not item.owner.active,
            state=cast(ItemState, item.state),
            completion=ChecklistCompletion.model_validate(completion) if completion else None,
            html_url=settings.BASE_URL + reverse("checklists:item", args=[item.pk]),
        )


class ChecklistCompletionResponse(ChecklistCompletion):
    """A new result, with the updated item."""

    item: ChecklistItemResponse


class ChecklistResponse(rest_api.ResponseSchema):
    """A checklist with its items."""

    id: UUID
    title: str
    incident: UUID
    rollback: UUID | None = Field(description="The rollback that created it.")
    items: list[ChecklistItemResponse]
    html_url: str

    @classmethod
    def from_model(cls, checklist: Checklist) -> Self:
        incident_path = reverse("incidents:incident", args=[checklist.incident_id])
        return cls(
            id=checklist.pk,
            title=checklist.title,
            incident=checklist.incident_id,
            rollback=checklist.rollback_id,
            items=[ChecklistItemResponse.from_model(item) for item in checklist.items.all()],
            html_url=f"{settings.BASE_URL}{incident_path}?tab=follow-ups&at={checklist.pk}#checklist-{checklist.pk}",
        )


class FollowUpResponse(rest_api.ResponseSchema):
    """Something that is due because of an incident, such as a status update or a checklist item."""

    title: str = Field(description="The title.")
    owner: str
    due_at: rest_api.PreciseTimestamp | None
    completed_at: rest_api.PreciseTimestamp | None = Field(description="When it was completed. Null while it is open.")
    evidence: str = Field(description="The evidence of completion.")

    @classmethod
    def from_follow_up(cls, follow_up: FollowUp) -> Self:
        return cls.from_row(follow_up)


@router.get(
    "/incidents/{id}/follow-ups",
    response=rest_api.Page[FollowUpResponse],
    summary="List follow-ups",
    tags=["incidents"],
)
def list_incident_follow_ups(
    request: Request, id: str, listing: Query[rest_api.Listing]
) -> rest_api.Page[FollowUpResponse]:
    """Open follow-ups first, then by due time. `completed_at` is null while a follow-up is open."""
    incident = get_unmerged_or_404(request, id)
    may(request.actor, SEE_INTERNAL, incident).raise_if_denied()
    follow_ups = FollowUpList.from_incident(copy_for_viewer(incident, get_internal_visibility(request.actor)))
    page = rest_api.paginate_list(request, follow_ups.list_keys(), render=lambda key: key.pk)
    return rest_api.Page(items=list(map(FollowUpResponse.from_follow_up, follow_ups.load(page.items))), next=page.next)


@router.get(
    "/incidents/{id}/checklists", response=rest_api.Page[ChecklistResponse], summary="List an incident's checklists"
)
def list_checklists(request: Request, id: str, listing: Query[rest_api.Listing]) -> rest_api.Page[ChecklistResponse]:
    """Returns the incident's checklists in creation order."""
    incident = get_unmerged_or_404(request, id)
    may(request.actor, SEE_INTERNAL, incident).raise_if_denied()
    run_filter = build_run_filter(incident, "rollback_id")
    incident_filter = build_incident_filter(incident.pk, visibility=get_internal_visibility(request.actor))
    checklists = Checklist.objects.filter(run_filter, incident_filter).prefetch_related("items__completions__person")
    return rest_api.paginate(request, checklists, order="id", render=ChecklistResponse.from_model)


@router.post("/incidents/{id}/tasks", response={201: ChecklistItemResponse}, summary="Assign a task")
@rest_api.idempotent
def assign_task(request: Request, id: str, body: NewIncidentTask) -> Status[ChecklistItemResponse]:
    """Adds an item to the incident's Tasks checklist and notifies its owner. Also allowed after resolution."""
    rest_api.require_scope(request, rest_api.WRITE)
    incident = get_unmerged_or_404(request, id)
    person = rest_api.require_person(request)
    may_lead(person, incident).raise_if_denied()
    owner = rest_api.resolve_reference(Person, request, "owner", pk=body.owner)
    item = lifecycle.assign_task(incident, by=person, text=body.text, owner=owner)
    return Status(201, ChecklistItemResponse.from_model(item))


@router.post(
    "/checklist-items/{id}/completions",
    response={201: ChecklistCompletionResponse},
    summary="Set a checklist item's result",
)
@rest_api.idempotent
def create_completion(request: Request, id: str, body: NewChecklistCompletion) -> Status[ChecklistCompletionResponse]:
    """The full history is retained; the latest entry determines the item's state."""
    rest_api.require_scope(request, rest_api.WRITE)
    item = rest_api.get_or_404(Item, request, pk=id)
    completion = lifecycle.set_item_result(item, by=rest_api.require_person(request), **body.model_dump())
    # Reload the item, so that the response has its new state.
    item = Item.objects.prefetch_related("completions__person").get(pk=completion.item_id)
    completion_fields = dict(ChecklistCompletion.model_validate(completion))
    return Status(201, ChecklistCompletionResponse(**completion_fields, item=ChecklistItemResponse.from_model(item)))
