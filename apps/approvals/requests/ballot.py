"""The value that a form, an API request or a chat button submits as a vote."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass


@dataclass(frozen=True)
class Ballot:
    """One person's decision as submitted. It is validated when it is cast, while the request is locked."""

    decision: str  # "approve" or "reject"
    content_hash: str  # the hash of the content that the person reviewed
    role: str = ""  # the role to vote in; by default, any role that fits an open slot
    note: str = ""
    accepts: Sequence[str] = ()  # the exact text of each accepted data loss and risk
    confirm: str = ""  # the service name that the person typed, if the request asks for it

    @property
    def is_approval(self) -> bool:
        return self.decision == "approve"

    @property
    def is_rejection(self) -> bool:
        return self.decision == "reject"
