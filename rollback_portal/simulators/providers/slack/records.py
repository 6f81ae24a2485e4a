"""The records in the Slack simulator's state. Messages and views are stored as clients send them."""

from typing import Any, NotRequired, TypedDict


class User(TypedDict):
    id: str
    name: str
    real_name: str
    deleted: bool
    is_bot: bool
    team_id: str
    profile: dict[str, str]


class Channel(TypedDict):
    id: str
    name: str
    is_im: NotRequired[bool]
    is_channel: bool
    is_private: bool
    is_archived: bool
    is_general: bool
    is_member: bool
    created: int
    creator: str
    topic: str
    members: list[str]
    messages: list[dict[str, Any]]


class Trigger(TypedDict):
    user: str
    expires_at: float
    is_used: bool


class Modal(TypedDict):
    id: str
    user: str
    view: dict[str, Any]
    is_open: bool
    errors: dict[str, str]  # by block ID
    values: dict[str, str]
    envelope_id: NotRequired[str]  # of its submission over Socket Mode


class Workspace(TypedDict):
    organisation: str
    team: dict[str, str]
    bot: dict[str, str]
    users: dict[str, User]
    channels: dict[str, Channel]
    ephemeral: list[dict[str, Any]]
    triggers: NotRequired[dict[str, Trigger]]
    modals: NotRequired[dict[str, Modal]]
