"""Views that list, remove and adopt the pages that verification has learned."""

from __future__ import annotations

from django.contrib import messages
from django.http import HttpResponse
from django.shortcuts import redirect, render
from django.views.decorators.http import require_GET, require_POST

from apps.deployments import permissions
from apps.deployments.views import get_environment_or_404
from apps.health.definition import list_paths
from apps.health.learned_pages import list_learned_pages, load_site
from apps.releases.verification.page_learning import adopt_learned_pages, remove_learned_page
from apps.web.requests import Request


@require_GET
def learned_page_list(request: Request, slug: str, name: str) -> HttpResponse:
    environment = get_environment_or_404(request, slug, name)
    permissions.may_see_releases(request.person, environment).raise_if_denied()
    context = {
        "environment": environment,
        "service": environment.service,
        "paths": list_paths(environment),
        "pages": list_learned_pages(environment),
        "removed_paths": load_site(environment).removed_paths,
        "may_change": permissions.may_manage_services(request.person) and not environment.archived_at,
    }
    return render(request, "deployments/learned_pages.html", context)


@require_POST
def remove_page(request: Request, slug: str, name: str) -> HttpResponse:
    remove_learned_page(get_environment_or_404(request, slug, name), request.POST.get("path", ""), by=request.person)
    messages.success(request, "The page was removed. If it failed the live release, verify that release again.")
    return redirect("releases:learned_pages", slug, name)


@require_POST
def adopt_pages(request: Request, slug: str, name: str) -> HttpResponse:
    adopt_learned_pages(get_environment_or_404(request, slug, name), by=request.person)
    messages.success(request, "The learned pages are now monitored paths.")
    return redirect("releases:learned_pages", slug, name)
