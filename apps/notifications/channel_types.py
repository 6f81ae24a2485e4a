"""The table of personal channels. Settings, paging, test notifications and delivery all read it."""

from __future__ import annotations

from dataclasses import dataclass
from enum import Enum, auto

from apps.notifications.models import PersonalChannel
from apps.notifications.push_apps.base import PushApp
from apps.notifications.push_apps.ntfy import Ntfy
from apps.notifications.push_apps.pushover import Pushover


class AddressType(Enum):
    """What a user needs in order to be reached on a channel."""

    EMAIL = auto()
    DEVICE = auto()
    CHAT_ACCOUNT = auto()
    PHONE_NUMBER = auto()


@dataclass(frozen=True)
class ChannelType:
    """A channel that a user can turn off. With an `app`, they set it up themselves, as a device."""

    label: str
    address_type: AddressType
    app: type[PushApp] | None = None


# The keys are stored, and have at most 8 characters.
CHANNEL_TYPES: dict[str, ChannelType] = {
    PersonalChannel.MAIL: ChannelType("Email", AddressType.EMAIL),
    PersonalChannel.PHONE: ChannelType("Push notifications", AddressType.DEVICE),
    "ntfy": ChannelType("ntfy", AddressType.DEVICE, Ntfy),
    "pushover": ChannelType("Pushover", AddressType.DEVICE, Pushover),
    PersonalChannel.CHAT: ChannelType("Chat direct messages", AddressType.CHAT_ACCOUNT),
    PersonalChannel.TEXT: ChannelType("SMS (urgent messages only)", AddressType.PHONE_NUMBER),
    PersonalChannel.CALL: ChannelType("Phone calls (urgent messages only)", AddressType.PHONE_NUMBER),
}
PUSH_APPS = {kind: channel_type.app for kind, channel_type in CHANNEL_TYPES.items() if channel_type.app}
