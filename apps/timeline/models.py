"""The audit log: append-only events, hash-chained per organisation. Written only by `audit_log.record_event`."""

from datetime import timedelta
from typing import Any, TypeAlias

from django.db import models
from django.db.models import Q
from django.db.models.functions import Now
from django.db.models.sql.compiler import SQLCompiler

from apps.core.dated_times import DATED_TIME_RE, QUOTATION_RE
from apps.timeline.isolation.foreign_keys import FrequentRow, OrganisationRow, TenantForeignKey

JsonValue: TypeAlias = "str | int | float | list[JsonValue] | dict[str, JsonValue] | None"

# The details that the portal writes and that can hold a time, by the prefix of the event's kind.
GENERATED_DETAILS = {
    "": ("since", "until", "promised", "date"),
    "break_glass.": ("title",),
    "debt.": ("title",),
    "incident.corrected": ("changes",),
    "question.": ("title",),
    "rollback.": ("title", "message", "summary", "loss", "risk"),
    "rollback.failed": ("reason",),
    "rollback.person_needed": ("reason",),
}


class Visibility(models.TextChoices):
    """Who may read an event. Internal notes never reach stakeholders."""

    INTERNAL = "internal"
    STAKEHOLDER = "stakeholder"
    PUBLIC = "public"


class EventQuerySet(models.QuerySet["Event"]):
    """Common filters for events."""

    def for_incident(self, incident_id: object) -> "EventQuerySet":
        """Events of one incident, oldest first."""
        return self.filter(incident_id=incident_id).order_by("seq")

    def after(self, seq: int) -> "EventQuerySet":
        """Events with a sequence number greater than `seq`, oldest first."""
        return self.filter(seq__gt=seq).order_by("seq")

    def newest_first(self) -> "EventQuerySet":
        """Reverse log order. IDs follow the clock, so they order only the events that are not yet committed."""
        return self.order_by("-seq", "-pk")

    def read_page_before(self, seq: int | None, size: int) -> tuple[list["Event"], int | None]:
        """Return the events before `seq` (or the latest), newest first, and the next page's cursor, if any."""
        earlier = self.filter(seq__lt=seq) if seq else self
        events: list[Event] = list(earlier.order_by("-seq")[: size + 1])  # the extra row reveals a next page
        return events[:size], events[size - 1].seq if len(events) > size else None


class ClampedDateTimeField(models.DateTimeField):  # type: ignore[type-arg]
    """Reads an extreme time as the nearest ordinary one, since Python cannot load it and the row cannot be repaired."""

    def select_format(self, compiler: SQLCompiler, sql: str, params: Any) -> tuple[str, Any]:
        """Clamp the selected value to the years 1970 to 2200, because Python cannot load extreme timestamps.

        Filters and SQL expressions, including the audit log's verification, still see the stored value.
        """
        is_plain_column = sql.endswith(f'."{self.column}"')
        if not is_plain_column:
            return sql, params
        lower = "'1970-01-01Z'"
        upper = "'2200-01-01Z'"
        return f"CASE WHEN {sql} < {lower} THEN {lower} WHEN {sql} > {upper} THEN {upper} ELSE {sql} END", params

    def deconstruct(self) -> Any:
        """Appear as a plain DateTimeField in migrations, since the column is the same."""
        name, _, args, kwargs = super().deconstruct()
        return name, "django.db.models.DateTimeField", args, kwargs


class Event(FrequentRow):
    """An audit log event. The database fills in `seq`, the hashes and `recorded_at` at commit."""

    seq = models.BigIntegerField(null=True, editable=False)
    kind = models.CharField(max_length=80)
    text = models.TextField()
    # The keys depend on `kind`. Read them through a subclass of `EventDetails`.
    details: "models.JSONField[dict[str, JsonValue], dict[str, Any]]" = models.JSONField(default=dict)
    visibility = models.CharField(max_length=12, choices=Visibility, default=Visibility.INTERNAL)
    actor = TenantForeignKey("accounts.Person", null=True, related_name="+", db_index=False)
    actor_name = models.CharField(max_length=200)
    subject_kind = models.CharField(max_length=40)
    subject_id = models.CharField(max_length=64)
    incident = TenantForeignKey("incidents.Incident", null=True, related_name="events", db_index=False)
    revises = TenantForeignKey("self", null=True, related_name="revisions", db_index=False)
    occurred_at = ClampedDateTimeField()
    recorded_at = models.DateTimeField(null=True, editable=False)
    transaction = models.BigIntegerField(null=True, editable=False)
    body = models.TextField(null=True, editable=False)
    previous_hash = models.BinaryField(null=True, editable=False)
    hash = models.BinaryField(null=True, editable=False)

    objects = EventQuerySet.as_manager()

    class Meta:
        constraints = [models.UniqueConstraint(fields=["organisation", "seq"], name="one_event_per_number")]
        indexes = [
            models.Index(fields=["incident", "seq"], name="events_of_an_incident"),
            models.Index(fields=["transaction"], name="events_of_a_transaction"),
            models.Index(fields=["organisation", "subject_kind", "subject_id", "seq"], name="events_of_a_subject"),
            models.Index(fields=["organisation", "seq"], name="public_events", condition=~Q(visibility="internal")),
        ]

    def __str__(self) -> str:
        return self.text

    @property
    def has_generated_times(self) -> bool:
        """True if the text has dated times and the portal wrote them all, so that a page may convert them."""
        if not DATED_TIME_RE.search(self.text):
            return False
        generated = {key for prefix, keys in GENERATED_DETAILS.items() if self.kind.startswith(prefix) for key in keys}
        typed_texts = [self.actor_name]
        for key, value in self.details.items():
            typed_texts += QUOTATION_RE.findall(str(value)) if key in generated else [str(value)]
        return not any(map(DATED_TIME_RE.search, typed_texts))

    @property
    def committed_seq(self) -> int:
        """The sequence number of an event that was read after its commit."""
        assert self.seq is not None
        return self.seq


class ChainHead(models.Model):
    """The head of an organisation's hash chain. Locked briefly at the end of each transaction that records events."""

    organisation = models.OneToOneField(
        "accounts.Organisation", on_delete=models.PROTECT, primary_key=True, related_name="+"
    )
    seq = models.BigIntegerField(default=0)
    hash = models.BinaryField(default=bytes)

    class Meta:
        db_table = "timeline_head"

    def __str__(self) -> str:
        return f"{self.organisation_id} #{self.seq}"


class EventCursor(OrganisationRow):
    """The sequence number up to which an event handler has consumed the organisation's audit log."""

    handler = models.CharField(max_length=80)
    seq = models.BigIntegerField()

    class Meta:
        constraints = [models.UniqueConstraint(fields=["organisation", "handler"], name="one_cursor_per_handler")]


class FailedEvent(OrganisationRow):
    """An event for which a handler raised. The row is deleted when a retry succeeds."""

    handler = models.CharField(max_length=80)
    event = TenantForeignKey(Event, related_name="+", db_index=False)
    error_type = models.CharField(max_length=200)  # not the message, which can contain an organisation's data
    attempts = models.PositiveIntegerField(default=1)
    first_failed_at = models.DateTimeField(db_default=Now())
    next_attempt_at = models.DateTimeField()

    class Meta:
        constraints = [models.UniqueConstraint(fields=["event", "handler"], name="one_failure_per_event_and_handler")]


class ClockState(models.Model):
    """Singleton: the latest reading of the database's clock, and its recent jumps. Read it through `clock_state`.

    - `doubted_until` is set after a jump or a long stop.
    - `last_jump` is the latest jump in that time, and `net_jump` the sum of them. Backward jumps are negative.
    - `set_back_from` and `set_back_to` describe the latest backward jump, until the clock is well past it again.
    """

    checked_at = models.DateTimeField()
    doubted_until = models.DateTimeField(null=True)
    last_jump = models.DurationField(null=True)
    net_jump = models.DurationField(default=timedelta)
    set_back_from = models.DateTimeField(null=True)
    set_back_to = models.DateTimeField(null=True)

    class Meta:
        constraints = [models.CheckConstraint(condition=Q(id=1), name="clock_state_is_singleton")]

    def __str__(self) -> str:
        return f"Checked at {self.checked_at}"
