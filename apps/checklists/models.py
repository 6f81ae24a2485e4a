"""Checklists, their items, and the append-only history of item completions."""

from __future__ import annotations

from uuid import UUID

from django.db import models
from django.db.models import Q

from apps.accounts.models import Role
from apps.checklists.states import OPEN, STATE_BY_RESULT
from apps.timeline.isolation.foreign_keys import OrganisationRow, TenantForeignKey


def build_item_url(incident_url: str, item_id: UUID) -> str:
    """Return the link to an item on the Follow-ups tab. `at` selects its page."""
    return f"{incident_url}?tab=follow-ups&at={item_id}#item-{item_id}"


class ChecklistKind(models.TextChoices):
    """What a checklist is for. The label is its title, unless the caller gives one."""

    GENERAL = "general"  # such as a playbook's
    TASKS = "tasks", "Tasks"
    ACTION_ITEMS = "action_items", "Post-mortem action items"
    EXTERNAL_FOLLOW_UPS = "external_follow_ups", "External follow-ups"


class Checklist(OrganisationRow):
    """A checklist for an incident, usually created when its rollback ends."""

    incident = TenantForeignKey("incidents.Incident", related_name="checklists")
    rollback_id = models.UUIDField(null=True)
    kind = models.CharField(max_length=20, default=ChecklistKind.GENERAL.value, db_default="general")
    # Tells lists with the same title apart, as in "checklists[1]". Empty if the title cannot repeat.
    key = models.CharField(max_length=40, blank=True, default="", db_default="")
    title = models.TextField()
    position = models.PositiveSmallIntegerField(default=0)
    created_at = models.DateTimeField(auto_now_add=True)

    class Meta:
        ordering = ["position", "created_at"]
        indexes = [models.Index(fields=["rollback_id"], name="checklists_by_rollback")]


class ItemKind(models.TextChoices):
    """The work that checks an item off automatically."""

    MANUAL = ""
    STEP = "step"  # `Item.reference` is the step's name
    PLAYBOOK_REVIEW = "playbook_review"  # the playbook's slug
    DATA_LOSS_UPDATE = "data_loss_update"  # the message template's name
    SUMMARY_UPDATE = "summary_update"


class ItemManager(models.Manager["Item"]):
    """Loads each item's assignee in the same query, since it is displayed wherever the item is."""

    def get_queryset(self) -> models.QuerySet[Item]:
        """Join the owner and annotate the organisation's display name for the role."""
        role = Role.objects.filter(organisation=models.OuterRef("organisation"), slug=models.OuterRef("role"))
        role_name = models.Subquery(role.values("name")[:1])
        return super().get_queryset().select_related("owner").annotate(role_name=role_name)


class Item(OrganisationRow):
    """A checklist item. `state` reflects the latest completion."""

    checklist = TenantForeignKey(Checklist, related_name="items", on_delete=models.CASCADE)
    position = models.PositiveSmallIntegerField()
    text = models.TextField()
    hint = models.CharField(max_length=500, blank=True)
    role = models.CharField(max_length=60, blank=True)
    owner = TenantForeignKey("accounts.Person", null=True, related_name="+", db_index=False)  # the assignee
    due_at = models.DateTimeField(null=True)
    state = models.CharField(max_length=16, default="open")
    kind = models.CharField(max_length=20, blank=True, default="", db_default="")  # an `ItemKind`
    reference = models.TextField(blank=True, default="", db_default="")
    closing_reason = models.TextField(blank=True, default="", db_default="")  # set when the portal closes it

    objects = ItemManager()

    class Meta:
        ordering = ["position"]
        constraints = [
            models.CheckConstraint(
                condition=Q(state__in=["open", "done", "not_applicable"]), name="item_state_is_valid"
            )
        ]

    def get_absolute_url(self) -> str:
        return build_item_url(self.checklist.incident.get_absolute_url(), self.pk)

    @property
    def assignee_label(self) -> str:
        """The owner's name, else the role's name, or an empty string if unassigned."""
        if self.owner:
            return self.owner.name_with_status if self.state == "open" else self.owner.name
        role_name: str | None = getattr(self, "role_name", None)  # annotated by ItemManager
        return role_name or self.role.replace("-", " ")

    @property
    def latest_completion(self) -> ItemCompletion | None:
        """The completion that determines the state. No query if `completions` is prefetched."""
        return next(iter(self.completions.all()), None)

    @property
    def is_closed_externally(self) -> bool:
        """Whether the portal or an issue tracker closed the item and no person has set a result since."""
        if self.state == OPEN:
            return False
        if self.latest_completion is None:  # only people create completions
            return True
        state_set_by_person = STATE_BY_RESULT[self.latest_completion.result]
        return self.state != state_set_by_person


class ItemCompletion(OrganisationRow):
    """Immutable record of a person completing an item, reopening it or marking it not applicable."""

    item = TenantForeignKey(Item, related_name="completions", on_delete=models.CASCADE)
    person = TenantForeignKey("accounts.Person", related_name="+")
    result = models.CharField(max_length=16)
    note = models.TextField(blank=True)
    evidence = models.TextField(blank=True)
    at = models.DateTimeField(auto_now_add=True)

    class Meta:
        db_table = "checklists_tick"
        ordering = ["-at"]
        constraints = [
            models.CheckConstraint(
                condition=Q(result__in=["done", "not_applicable", "undone"]), name="completion_result_is_valid"
            )
        ]
