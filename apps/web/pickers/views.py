"""The autocomplete endpoint for picker fields."""

from __future__ import annotations

from django.http import HttpResponse, JsonResponse
from django.views.decorators.http import require_GET

from apps.core.pickers.normalisation import sanitise_input
from apps.core.pickers.picker import MAX_QUERY_LENGTH, MAX_SUGGESTIONS
from apps.web.pickers.registry import get_authorised_picker
from apps.web.requests import Request


@require_GET
def search(request: Request, name: str) -> HttpResponse:
    """Return autocomplete choices for the picker `name`, limited to those that its form accepts from this person."""
    # "of" narrows the choices in a way that each picker defines.
    context_key = sanitise_input(request.GET.get("of", ""))[:MAX_QUERY_LENGTH]
    query = sanitise_input(request.GET.get("q", ""))[:MAX_QUERY_LENGTH]
    picker = get_authorised_picker(name, request.person, context_key)
    matches = picker.search(query) if query else picker.suggestions
    choices = [
        {"value": choice.value, "text": choice.text, "note": choice.note} for choice in matches[:MAX_SUGGESTIONS]
    ]
    return JsonResponse({"choices": choices, "more": len(matches) > MAX_SUGGESTIONS})
