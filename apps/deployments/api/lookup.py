"""Finds the environment in an API path, and the page of a service."""

from __future__ import annotations

from django.conf import settings
from django.urls import reverse

from apps.deployments.models import Environment, Service
from apps.web import rest_api
from apps.web.requests import Request


def get_environment_or_404(request: Request, slug: str, name: str) -> Environment:
    """Return the environment if the caller may see it. Former slugs and names also match."""
    environments = Environment.objects.select_related("organisation", "service", "live")
    return rest_api.get_or_404(environments, request, service__slug__or_former=slug, name__or_former=name)


def get_service_url(service: Service) -> str:
    return str(settings.BASE_URL + reverse("releases:service", args=[service.slug]))
