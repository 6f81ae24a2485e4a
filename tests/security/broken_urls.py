"""A URLconf with a view that always fails, for testing what error responses reveal."""

from __future__ import annotations

from django.contrib.auth.decorators import login_not_required
from django.http import HttpRequest, HttpResponse
from django.urls import path

from apps.portal.urls import handler500
from apps.portal.urls import urlpatterns as project_urlpatterns

SECRET = "postgresql://portal:hunter2@db/portal"


@login_not_required
def fail(request: HttpRequest) -> HttpResponse:
    """Raise an unexpected error whose message contains a secret."""
    raise RuntimeError(SECRET)


urlpatterns = [path("fails/", fail), path("api/v1/fails", fail), *project_urlpatterns]
__all__ = ["handler500", "urlpatterns"]
