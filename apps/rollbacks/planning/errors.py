"""Planning errors that identify the rejected step."""

from __future__ import annotations

from apps.core.exceptions import InvalidInputError


class StepRejectedError(InvalidInputError):
    """A step cannot run through its connection, so the proposal is refused.

    `is_access_failure` means that the connection could not be used. Otherwise the provider rejected the step itself.
    `is_conclusive` is False if the step's data loss could not be read because of an error that may be temporary.
    """

    def __init__(
        self,
        position: int,
        reason: str,
        *,
        connection_id: str,
        is_access_failure: bool,
        is_conclusive: bool = True,
        code: str | None = None,
        step_name: str = "",
    ) -> None:
        super().__init__(f"Step {position}: {reason}", code=code, field="playbook")
        self.position = position
        self.step_name = step_name
        self.connection_id = connection_id
        self.is_access_failure = is_access_failure
        self.is_conclusive = is_conclusive
