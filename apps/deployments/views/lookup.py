"""Finds the service or environment in a page's URL, and redirects URLs that contain a former slug or name."""

from __future__ import annotations

from collections.abc import Callable
from functools import wraps

from django.http import HttpResponse
from django.shortcuts import get_object_or_404, redirect
from django.urls import reverse

from apps.deployments.models import Environment, Service
from apps.web.requests import Request


class RenamedError(Exception):
    """The URL contains a former slug or name. `current` has the URL arguments that replace it."""

    def __init__(self, current: dict[str, str]) -> None:
        super().__init__(current)
        self.current = current


def redirect_if_renamed(view: Callable[..., HttpResponse]) -> Callable[..., HttpResponse]:
    """Redirect to the page's current URL. The redirect is temporary, because a rename can be reversed."""

    @wraps(view)
    def wrapper(request: Request, **kwargs: object) -> HttpResponse:
        try:
            return view(request, **kwargs)
        except RenamedError as error:
            assert request.resolver_match is not None
            url = reverse(request.resolver_match.view_name, kwargs=kwargs | error.current)
            return redirect(f"{url}?{request.GET.urlencode()}" if request.GET else url)

    return wrapper


def get_service_or_404(request: Request, slug: str) -> Service:
    """Return the visible service with this current or former slug.

    A GET with a former slug raises RenamedError, which the view's `redirect_if_renamed` turns into a redirect.
    """
    service: Service = get_object_or_404(Service.objects.visible_to(request.person), slug__or_former=slug)
    if request.method == "GET" and service.slug != slug:
        raise RenamedError({"slug": service.slug})
    return service


def get_environment_or_404(request: Request, slug: str, name: str) -> Environment:
    """Return the visible environment, by its current or former service slug and name.

    A GET with a former one raises RenamedError, which the view's `redirect_if_renamed` turns into a redirect.
    """
    environments = Environment.objects.visible_to(request.person).select_related("service", "live", "organisation")
    environment: Environment = get_object_or_404(environments, service__slug__or_former=slug, name__or_former=name)
    is_renamed = environment.service.slug != slug or environment.name != name
    if request.method == "GET" and is_renamed:
        raise RenamedError({"slug": environment.service.slug, "name": environment.name})
    return environment
