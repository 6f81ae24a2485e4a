"""The outbox, and the devices and chat accounts at which a person is notified."""

from django.contrib.postgres.fields import ArrayField
from django.db import models
from django.db.models import Q
from django.utils.text import capfirst

from apps.accounts.models import Person
from apps.notifications.kinds import NotificationKind
from apps.providers.models import Connection, EncryptedRow
from apps.timeline.isolation.foreign_keys import OrganisationRow, TenantForeignKey, TenantOneToOneField


class PersonalChannel(models.TextChoices):
    """The personal channels that code refers to by name. `CHANNEL_TYPES` lists all of them."""

    MAIL = "mail", "email"
    PHONE = "phone", "push notification"
    CHAT = "chat", "chat"
    TEXT = "text", "SMS"
    CALL = "call", "phone call"


TELEPHONY_CHANNELS = (PersonalChannel.TEXT, PersonalChannel.CALL)  # only for alerts that may wake a person


class Device(OrganisationRow):
    """A person's Web Push subscription, or their account in a push app such as ntfy.

    For Web Push, `endpoint` is the URL at the browser vendor's push service. `public_key` and `secret` are supplied by
    the browser; only it can decrypt payloads encrypted with them. A push app has `credentials` instead.
    """

    kind = models.CharField(max_length=8, default="phone", db_default="phone")  # a key of `CHANNEL_TYPES`
    person = TenantForeignKey("accounts.Person", related_name="devices", on_delete=models.CASCADE)
    name = models.CharField(max_length=120)
    endpoint = models.CharField(max_length=1000)
    public_key = models.CharField(max_length=100)
    secret = models.CharField(max_length=40)
    added_at = models.DateTimeField(auto_now_add=True)
    ended_at = models.DateTimeField(null=True)
    end_reason = models.CharField(max_length=200, blank=True, db_column="ended_because")

    class Meta:
        db_table = "communications_device"
        ordering = ["added_at"]
        constraints = [
            models.UniqueConstraint(
                fields=["organisation", "endpoint"], condition=Q(ended_at=None), name="one_active_device_per_endpoint"
            )
        ]

    def __str__(self) -> str:
        return self.name


class DeviceCredential(EncryptedRow):
    """The fields of a device's `PushApp`. They are deleted when the device is removed."""

    device = TenantOneToOneField(Device, related_name="credentials", on_delete=models.CASCADE)

    def __str__(self) -> str:
        return f"{self.device.name} of {self.device.person.name}"


class ChatAccount(OrganisationRow):
    """A person's chat account, confirmed on both sides. Its button presses are attributed to that person.

    A chat is identified by its signing secret, so a different secret counts as a different chat.
    """

    person = TenantForeignKey("accounts.Person", related_name="chat_accounts", on_delete=models.CASCADE)
    secret_fingerprint = models.CharField(max_length=64, db_column="signer")
    team = models.CharField(max_length=80)
    account = models.CharField(max_length=80)
    name = models.CharField(max_length=200)  # chat display name
    connection_name = models.CharField(max_length=120, db_column="place")  # connection name at the time of linking
    token_nonce = models.CharField(max_length=64, db_column="ticket")  # makes the link token single-use
    linked_at = models.DateTimeField(auto_now_add=True)
    expires_at = models.DateTimeField()
    ended_at = models.DateTimeField(null=True)

    class Meta:
        db_table = "communications_chataccount"
        ordering = ["linked_at"]
        constraints = [
            models.UniqueConstraint(
                fields=["organisation", "secret_fingerprint", "team", "account"],
                condition=Q(ended_at=None),
                name="one_active_link_per_chat_account",
            ),
            models.UniqueConstraint(fields=["organisation", "token_nonce"], name="a_ticket_links_once"),
        ]

    def __str__(self) -> str:
        return self.name


class Notification(OrganisationRow):
    """An outbox message. Delivery is at least once, with a marker for detecting duplicates.

    A message to one `person` is sent through a connection or, without one, by the portal's email backend or to their
    `device`.
    """

    kind = models.CharField(max_length=32, default=NotificationKind.OTHER.value, db_default="other")
    connection = TenantForeignKey("providers.Connection", null=True, related_name="+")
    person = TenantForeignKey("accounts.Person", null=True, related_name="+")
    delivery_channel = models.CharField(max_length=8, blank=True, db_default="", db_column="way")
    device = TenantForeignKey(Device, null=True, related_name="+")
    urgent = models.BooleanField(default=False, db_default=False, db_column="rings")  # ignores quiet hours
    link_url = models.CharField(max_length=300, blank=True, db_default="", db_column="leads_to")
    shown_at = models.DateTimeField(null=True)  # on the device
    opened_at = models.DateTimeField(null=True)  # when the recipient clicked it
    incident = TenantForeignKey("incidents.Incident", null=True, related_name="notifications")
    approval_request = TenantForeignKey(
        "approvals.ApprovalRequest", null=True, related_name="notifications", db_column="question_id"
    )
    route = TenantForeignKey("status_pages.Route", null=True, related_name="notifications")
    update = TenantForeignKey("status_pages.Update", null=True, related_name="notifications")
    alert = TenantForeignKey("detection.Alert", null=True, related_name="+")  # announced in chat, without a page
    page = TenantForeignKey("paging.Page", null=True, related_name="notifications")
    page_level = models.CharField(max_length=16, blank=True, default="", db_default="")
    # Set while a page may be alerting in a push app: the earliest time for the next attempt to silence it.
    silence_after = models.DateTimeField(null=True)
    # For an external pager: the state to set there and, unless this notification opens the incident, the one that did.
    pager_state = models.CharField(max_length=12, blank=True, default="", db_default="")
    trigger = TenantForeignKey("self", null=True, related_name="+")
    recipients = ArrayField(models.CharField(max_length=254), default=list)  # in chat: sole viewers
    # Subscribers' email addresses are deleted once delivery is final, so their number is stored.
    subscriber_count = models.PositiveSmallIntegerField(default=0, db_column="subscribers")
    unsubscribe_urls = ArrayField(models.CharField(max_length=300), default=list, db_column="leaving")  # per recipient
    subject = models.CharField(max_length=200, blank=True)
    deduplication_key = models.CharField(max_length=120, db_column="reason")
    channel = models.CharField(max_length=120, blank=True)
    text = models.TextField()
    # The part of the text that describes the environment in `scope_ids`. It is rendered again for each attempt.
    state_text = models.TextField(blank=True, db_default="")
    # The environments or services that the text is about, besides the incident. Only a viewer of all of them may read
    # it. Null if an earlier version queued it with an unknown scope.
    scope_ids = ArrayField(models.UUIDField(), null=True)
    mentions = models.JSONField(default=list, db_default=models.Value([], models.JSONField()))  # chat mentions
    state = models.CharField(max_length=12, default="waiting")
    attempts = models.PositiveSmallIntegerField(default=0)
    # Every attempt so far definitely failed, so a retry need not check for a duplicate.
    is_known_unsent = models.BooleanField(default=False, db_default=False, db_column="unsent")
    next_attempt_at = models.DateTimeField(null=True)
    last_error = models.CharField(max_length=500, blank=True)
    created_at = models.DateTimeField(auto_now_add=True)
    delivered_at = models.DateTimeField(null=True)
    external_reference = models.CharField(max_length=200, blank=True)
    external_url = models.URLField(max_length=500, blank=True, db_default="")  # permalink at the provider

    class Meta:
        db_table = "communications_notice"
        constraints = [
            models.UniqueConstraint(
                fields=["organisation", "deduplication_key", "connection"],
                name="one_notification_per_reason_and_connection",
            ),
            models.CheckConstraint(
                condition=Q(state__in=["waiting", "sending", "delivered", "given_up"]),
                name="notification_state_is_valid",
            ),
            models.UniqueConstraint(
                fields=["organisation", "deduplication_key", "person", "delivery_channel", "device"],
                condition=Q(connection=None),
                nulls_distinct=False,
                name="one_notification_per_reason_person_and_channel",
            ),
            models.CheckConstraint(
                condition=Q(connection__isnull=False)
                | Q(person__isnull=False, delivery_channel=PersonalChannel.MAIL, device=None)
                | Q(person__isnull=False, device__isnull=False),
                name="notification_has_a_destination",
            ),
        ]
        indexes = [
            models.Index(
                fields=["next_attempt_at"], name="notifications_due", condition=Q(state__in=["waiting", "sending"])
            ),
            models.Index(
                fields=["person", "created_at"], name="notifications_by_person", condition=Q(person__isnull=False)
            ),
            models.Index(
                fields=["incident"],
                name="open_pager_triggers",
                condition=Q(trigger=None, pager_state__in=["triggered", "acknowledged"]),
            ),
            models.Index(fields=["silence_after"], name="alerting_pages", condition=Q(silence_after__isnull=False)),
        ]

    @property
    def required_connection(self) -> Connection:
        """The connection, asserted to be set. Only personal notices can lack one."""
        assert self.connection is not None
        return self.connection

    @property
    def transport_label(self) -> str:
        """The name of its connection or device, or "Email" for the portal's email backend."""
        if self.connection is not None:
            return self.connection.name
        return self.device.name if self.device else "Email"


class ChannelFailure(OrganisationRow):
    """A channel's latest delivery, if it failed. The next successful one deletes it.

    `key` is the channel's `server_key` if the failure `affects_server`, and otherwise its `recipient_key`. The
    relations and `kind` describe the failed delivery in both cases. `error` contains no addresses.
    """

    key = models.CharField(max_length=64)
    affects_server = models.BooleanField()
    may_depend_on_domain = models.BooleanField()  # a mail server that refuses to relay still accepts its own domains
    connection = TenantForeignKey("providers.Connection", null=True, related_name="+")
    person = TenantForeignKey("accounts.Person", null=True, related_name="+")
    device = TenantForeignKey(Device, null=True, related_name="+")
    kind = models.CharField(max_length=8, blank=True)  # a key of `CHANNEL_TYPES`, or empty for a shared channel
    error = models.TextField()
    failed_at = models.DateTimeField()
    quota_resets_at = models.DateTimeField(null=True)  # set if a push app's quota is used up; the failure ends then

    class Meta:
        constraints = [models.UniqueConstraint(fields=["organisation", "key"], name="one_failure_per_channel")]

    @property
    def is_from_check(self) -> bool:
        """Whether a mail connection's check failed. A delivery has a `kind` only if it has a `person`."""
        return self.kind == PersonalChannel.MAIL and self.person_id is None

    @property
    def recipient(self) -> Person | None:
        """The only user who is affected, or None if everyone who uses the channel is."""
        return None if self.affects_server else self.person

    @property
    def label(self) -> str:
        """The channel's name, such as "Email", "Slack" or "SMS to Ada through Twilio"."""
        if self.connection and not self.recipient and self.kind not in TELEPHONY_CHANNELS:
            return self.connection.name
        kind = PersonalChannel.PHONE if self.device else PersonalChannel(self.kind)
        label = str(capfirst(kind.label))
        if self.recipient:
            label += f" to {self.recipient.name}"
        if self.device:
            label += f" on {self.device.name}"
        return f"{label} through {self.connection.name}" if self.connection else label

    @property
    def summary(self) -> str:
        return f"{self.label} is failing. {self.error}"

    @property
    def remedy(self) -> str:
        if self.quota_resets_at:
            return "Raise the quota at the service and send a test, or use another push service until it resets."
        if self.device:
            return "Remove the device and set it up again, or send a test if the error was temporary."
        if self.recipient and self.kind == PersonalChannel.CHAT:
            return "Check the user's chat account and the app's permissions, then send a test."
        if self.recipient and self.kind == PersonalChannel.MAIL:
            return "Fix the reported error and send a test, or have the user turn off email and use another channel."
        if self.recipient:
            return "Correct the user's phone number, or fix the reported error and send a test."
        if self.connection:
            return "Correct the connection, or fix the error at the provider and send a test."
        return "Have the portal's operator check the mail server, EMAIL_URL and DEFAULT_FROM_EMAIL, then send a test."
