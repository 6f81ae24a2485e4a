"""Reports changes that affect pre-approvals to the current request's tracker.

Only a request shows whether its author could approve. A change made outside one suspends the pre-approval.
"""

from __future__ import annotations

import functools
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, contextmanager
from contextvars import ContextVar
from typing import Concatenate, ParamSpec, Protocol, TypeVar, cast

from django.db.models import Model

from apps.accounts.permissions import Actor

P = ParamSpec("P")
T = TypeVar("T")
SubjectT = TypeVar("SubjectT", bound=Model)


class PreApprovalTracker(Protocol):
    """A subject is an environment, service, connection, playbook or organisation."""

    def remember(self, subject: Model) -> None:
        """Note which of the subject's pre-approvals are active."""

    def carry_over(self, subject: Model, by: Actor) -> AbstractContextManager[None]:
        """Wrap a change to the subject."""


_tracker: ContextVar[PreApprovalTracker | None] = ContextVar("pre_approval_tracker", default=None)


@contextmanager
def use_tracker(tracker: PreApprovalTracker) -> Iterator[None]:
    token = _tracker.set(tracker)
    try:
        yield
    finally:
        _tracker.reset(token)


def track_pre_approvals(change: Callable[Concatenate[SubjectT, P], T]) -> Callable[Concatenate[SubjectT, P], T]:
    """Decorate a function that changes its first argument on behalf of `by`. Apply it inside the transaction.

    The actor's self-approved pre-approvals are carried over, and the response warns of any that are suspended.
    """

    @functools.wraps(change)
    def wrapper(subject: SubjectT, /, *args: P.args, **kwargs: P.kwargs) -> T:
        tracker = _tracker.get()
        if tracker is None:
            return change(subject, *args, **kwargs)
        tracker.remember(subject)
        with tracker.carry_over(subject, cast("Actor", kwargs["by"])):
            return change(subject, *args, **kwargs)

    return wrapper


def report_suspensions(subject: Model) -> None:
    """Make the current response, if any, warn of the subject's pre-approvals that stop applying after this call."""
    if tracker := _tracker.get():
        tracker.remember(subject)
