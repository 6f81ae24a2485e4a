"""View helpers for an `EditForm`: the lock that covers its merge, and a page for its conflicts."""

from __future__ import annotations

import functools
import inspect
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import Concatenate, ParamSpec, TypeVar

from django.db import transaction
from django.http import HttpResponse
from django.shortcuts import render

from apps.core.editing.edit_form import EditForm
from apps.core.locks import advisory_lock
from apps.web.requests import Request

P = ParamSpec("P")
T = TypeVar("T")

DEFAULT_LOCK = "edit"
# For environments and connections. Validating their URLs can wait for DNS for longer than the lock timeout.
INFRASTRUCTURE_LOCK = "edit-infrastructure"


@contextmanager
def edit_lock(request: Request, name: str = DEFAULT_LOCK) -> Iterator[None]:
    """Open a transaction that holds the organisation's edit lock, unless the request is a GET.

    Load the object inside it, so that no other edit commits between the merge and the save. The API's PUT and PATCH
    requests share the lock, so they only wait for forms. Take it before any other lock, and call no provider.
    """
    if request.method == "GET":
        yield
        return
    with transaction.atomic():
        advisory_lock(f"{name}:{request.organisation.pk}", shared=request.method != "POST")
        yield


def with_edit_lock(
    view: Callable[Concatenate[Request, P], T], name: str = DEFAULT_LOCK
) -> Callable[Concatenate[Request, P], T]:
    """Run a whole view or API operation inside `edit_lock`."""

    @functools.wraps(view)
    def wrapper(request: Request, /, *args: P.args, **kwargs: P.kwargs) -> T:
        with edit_lock(request, name):
            return view(request, *args, **kwargs)

    # Django Ninja would otherwise resolve the view's annotations in this module.
    wrapper.__signature__ = inspect.signature(view, eval_str=True)  # type: ignore[attr-defined]
    return wrapper


def with_infrastructure_lock(view: Callable[Concatenate[Request, P], T]) -> Callable[Concatenate[Request, P], T]:
    """Like `with_edit_lock`, for an edit of an environment or a connection."""
    return with_edit_lock(view, INFRASTRUCTURE_LOCK)


def render_conflict(request: Request, form: EditForm, *, title: str, cancel_url: str) -> HttpResponse:
    """Show the conflicts of a form that has no page of its own, such as one in a table row."""
    context = {"form": form, "title": title, "cancel_url": cancel_url}
    return render(request, "web/edit_conflict.html", context, status=422)
