"""The initial setup page, reached through the setup link."""

from __future__ import annotations

from django import forms
from django.contrib.auth.decorators import login_not_required
from django.contrib.auth.password_validation import validate_password
from django.http import HttpRequest, HttpResponse
from django.shortcuts import render
from django.utils.text import slugify
from django.views.decorators.cache import never_cache
from django.views.decorators.debug import sensitive_post_parameters
from django.views.decorators.http import require_http_methods

from apps.accounts.models import User
from apps.core.base_path import with_base_path
from apps.core.forms import capture_form_errors
from apps.core.time_zones import list_selectable_zones
from apps.people.sign_in import first_administrator
from apps.people.sign_in.views import sign_in_with_password


@login_not_required
@never_cache
@sensitive_post_parameters("password")
@require_http_methods(["GET", "POST"])
def set_up(request: HttpRequest, secret: str) -> HttpResponse:
    """Show the form, or create the first organisation and sign its administrator in."""
    first_administrator.get_valid_link(secret)  # raises NotFoundError for an invalid link
    form = SetUpForm(request.POST or None)
    if form.is_valid():
        with capture_form_errors(form):
            first_administrator.set_up(secret, **form.cleaned_data)
            return sign_in_with_password(
                request, form.cleaned_data["email"], form.cleaned_data["password"], with_base_path("/start/")
            )
    return render(request, "people/setup.html", {"form": form}, status=400 if form.is_bound else 200)


MAX_SLUG_LENGTH = 60


class SetUpForm(forms.Form):
    """The first organisation and its first administrator."""

    organisation = forms.CharField(label="Organisation", max_length=200)
    slug = forms.SlugField(
        label="Slug",
        max_length=MAX_SLUG_LENGTH,
        required=False,
        help_text="Lowercase letters, digits and hyphens. Generated from the name if left empty. Cannot be changed "
        "later.",
    )
    time_zone = forms.ChoiceField(
        label="Time zone",
        choices=[("UTC", "UTC"), *((zone, zone) for zone in list_selectable_zones())],
        widget=forms.Select({"data-own-time-zone": ""}),
    )
    name = forms.CharField(label="Your name", max_length=200)
    email = forms.EmailField(label="Email", widget=forms.EmailInput(attrs={"autocomplete": "email"}))
    password = forms.CharField(
        label="Password",
        strip=False,
        help_text="At least 10 characters. A passphrase is recommended.",
        widget=forms.PasswordInput(attrs={"autocomplete": "new-password"}),
    )

    def clean(self) -> dict[str, object]:
        """Derive a missing slug, and validate the password against the name and email."""
        cleaned_data = super().clean() or {}
        if not cleaned_data.get("slug") and "slug" not in self.errors:
            slug = slugify(cleaned_data.get("organisation", ""))
            cleaned_data["slug"] = slug[:MAX_SLUG_LENGTH].strip("-") or "team"
        if password := cleaned_data.get("password"):
            user = User(email=cleaned_data.get("email", ""), name=cleaned_data.get("name", ""))
            try:
                validate_password(password, user)
            except forms.ValidationError as error:
                self.add_error("password", error)
        return cleaned_data
