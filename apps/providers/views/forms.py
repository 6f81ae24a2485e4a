"""Forms for connections, made from what a provider declares; what a verb refuses becomes a field's error."""

from __future__ import annotations

import json
from collections.abc import Callable, Iterable
from typing import Any, TypeVar

from django import forms

from apps.accounts.form_posts import blame
from apps.accounts.models import Organisation, Person
from apps.providers import registry
from apps.providers.connections import credentials, lifecycle
from apps.providers.connections.ask_check import examine
from apps.providers.models import Connection
from apps.timeline.exceptions import Forbidden, Refused, Unacceptable
from rollback_portal.sdk.contract import Provider
from rollback_portal.sdk.declarations import Check, Field, Parameter
from rollback_portal.sdk.results import CheckResult

T = TypeVar("T")


GROUPS = ("credentials", "remove")


def attempt(form: forms.BaseForm, deed: Callable[[], T]) -> T | None:
    """Run a verb for a valid form. What it refuses is shown at its field; a missing right stays a refusal."""
    try:
        return deed()
    except Forbidden:
        raise
    except Refused as refused:
        blame(form, refused)
        return None


class CredentialsForm(forms.Form):
    """The credentials that a provider wants. They are never shown again, not even in a form with an error."""

    def __init__(self, provider: Provider, *args: Any, **kwargs: Any) -> None:
        super().__init__(*args, **kwargs)
        self.provider = provider
        for declared in provider.credentials:
            self.fields[f"credentials_{declared.name}"] = _field(declared, secret=True)

    def given(self, group: str, declared: Iterable[Field]) -> dict[str, Any]:
        """Return what was entered for the fields of `group`, under the names that the provider knows."""
        found = {field.name: self.cleaned_data.get(f"{group}_{field.name}") for field in declared}
        return {name: value for name, value in found.items() if value not in (None, "")}


class ReplacementForm(CredentialsForm):
    """New credentials for a connection. What is left empty stays as it is; what it can do without can be removed."""

    def __init__(self, connection: Connection, *args: Any, **kwargs: Any) -> None:
        super().__init__(registry.provider(connection.provider), *args, **kwargs)
        self.connection = connection
        self.stored = credentials.names_of_credentials(connection)
        for declared in self.provider.credentials:
            if declared.name not in self.stored:
                continue
            self.fields[f"credentials_{declared.name}"].required = False
            if not declared.required:
                self.fields[f"remove_{declared.name}"] = forms.BooleanField(
                    label=f"Remove the old one: {declared.label}", required=False
                )
        self.order_fields([f"{group}_{one.name}" for one in self.provider.credentials for group in GROUPS])

    def clean(self) -> None:
        """Refuse a form that would change nothing."""
        removed = any(self.cleaned_data.get(f"remove_{name}") for name in self.stored)
        if self.stored and not self.errors and not removed and not self.given("credentials", self.provider.credentials):
            raise forms.ValidationError("Nothing was entered, so nothing was changed.")

    def replace(self, by: Person) -> Connection | None:
        """Replace the credentials, or return None with the errors in the form."""
        given = self.given("credentials", self.provider.credentials)
        kept = {name for name in self.stored if not self.cleaned_data.get(f"remove_{name}")}
        return attempt(
            self, lambda: lifecycle.replace_credentials(self.connection, by=by, credentials=given, kept=kept)
        )


class ConnectionForm(CredentialsForm):
    """Everything about a new connection to one provider."""

    name = forms.CharField(max_length=120, help_text="How people here call it, for example “Vercel portal”.")
    field_order = ("name",)

    def __init__(self, provider: Provider, *args: Any, **kwargs: Any) -> None:
        super().__init__(provider, *args, **kwargs)
        for declared in provider.settings:
            self.fields[f"settings_{declared.name}"] = _field(declared)
        if provider.address_schemes:
            self.fields["base_url"] = forms.CharField(
                label="Address",
                required=provider.address_required and not provider.default_base_url,
                max_length=500,
                help_text=_about_address(provider),
            )
        settings = [f"settings_{declared.name}" for declared in provider.settings]
        self.order_fields(["name", *settings, *self.fields])

    def connect(self, organisation: Organisation, by: Person) -> Connection | None:
        """Make the connection, or return None with the errors in the form."""
        return attempt(
            self,
            lambda: lifecycle.connect(
                organisation,
                by=by,
                provider=self.provider.slug,
                name=self.cleaned_data["name"],
                base_url=self.cleaned_data.get("base_url", ""),
                settings=self.given("settings", self.provider.settings),
                credentials=self.given("credentials", self.provider.credentials),
            ),
        )


def _about_address(provider: Provider) -> str:
    if provider.default_base_url:
        return f"Leave empty for {provider.default_base_url}."
    return f"Such as {provider.address_example}." if provider.address_example else ""


class ChangedConnectionForm(ConnectionForm):
    """What may change of a connection; its credentials are replaced apart."""

    def __init__(self, connection: Connection, data: Any = None) -> None:
        provider = registry.provider(connection.provider)
        initial = {f"settings_{name}": value for name, value in connection.settings.items()}
        initial |= {"name": connection.name, "base_url": connection.base_url}
        super().__init__(provider, data, initial=initial)
        for declared in provider.credentials:
            del self.fields[f"credentials_{declared.name}"]

    def change(self, connection: Connection, by: Person) -> Connection | None:
        """Change it, or return None with the errors in the form."""
        given = {"name": self.cleaned_data["name"], "settings": self.given("settings", self.provider.settings)}
        if "base_url" in self.fields:
            given["base_url"] = self.cleaned_data["base_url"]
        return attempt(self, lambda: lifecycle.change(connection, by=by, **given))


class HeadersField(forms.CharField):
    """An object of names and texts, written as JSON."""

    def to_python(self, value: Any) -> Any:
        """Return the object, or None for an empty text."""
        text = super().to_python(value)
        if not text:
            return None
        try:
            return json.loads(text)
        except (ValueError, RecursionError):
            raise forms.ValidationError("This is not JSON. Write it like {“Authorization”: “Bearer …”}.")


class HiddenLines(forms.Textarea):
    """Lines of a credential: never written back into a page, not even after an error."""

    def format_value(self, value: Any) -> str:
        """Return nothing, whatever was entered."""
        return ""


def _field(declared: Field, *, secret: bool = False) -> forms.Field:
    attributes = {"placeholder": declared.placeholder, "autocomplete": "off", "spellcheck": "false"}
    shared: dict[str, Any] = {
        "label": declared.label,
        "required": declared.required,
        "help_text": declared.help,
    }
    if declared.kind == "choice":
        nothing = ("", "Choose" if declared.required else "Not said")
        return forms.ChoiceField(**shared, choices=[nothing, *((one, one) for one in declared.choices)])
    kind = HeadersField if declared.kind == "json" else forms.CharField
    return kind(**shared, widget=_widget(declared.kind, attributes, secret=secret))


def _widget(kind: str, attributes: dict[str, str], *, secret: bool) -> forms.Widget:
    if kind in ("lines", "json") and not (secret and kind == "json"):
        lines = HiddenLines if secret else forms.Textarea
        return lines({**attributes, "rows": "4"})
    if secret:  # "new-password" keeps browsers from filling in the person's own
        return forms.PasswordInput({**attributes, "autocomplete": "new-password"})
    if kind == "number":
        return forms.NumberInput({**attributes, "step": "any"})
    plain = {"email": forms.EmailInput, "url": forms.URLInput}
    return plain.get(kind, forms.TextInput)(attributes)


class ExaminationForm(forms.Form):
    """What one check takes. `result` is what it found, once it was asked."""

    def __init__(self, check: Check, *args: Any, **kwargs: Any) -> None:
        super().__init__(*args, **kwargs)
        self.prefix, self.check = check.name, check
        self.result: CheckResult | None = None
        for parameter in check.takes():
            self.fields[parameter.name] = field_of(parameter)

    def ask(self, connection: Connection, by: Person) -> CheckResult | None:
        """Ask the provider, or return None with the errors in the form."""
        if not self.is_valid():
            return None
        given = {name: value for name, value in self.cleaned_data.items() if value not in (None, "")}
        self.result = attempt(self, lambda: examine(connection, by=by, check=self.check.name, parameters=given))
        return self.result


def forms_of(provider: Provider, asked: ExaminationForm | None = None) -> list[ExaminationForm]:
    """Return the forms of all checks; `asked` stands in the place of its own."""
    return [
        asked if asked is not None and asked.check.name == check.name else ExaminationForm(check)
        for check in provider.checks
    ]


def asked_form(provider: Provider, posted: Any) -> ExaminationForm:
    """Return the form of the check that was posted. Raises Unacceptable for one that the provider does not have."""
    name = str(posted.get("check", ""))
    try:
        return ExaminationForm(provider.declared_check(name), posted)
    except KeyError:
        raise Unacceptable(f"{provider.name} has no check of that name.", field="check") from None


YES_NO = (("", "Not said"), ("true", "Yes"), ("false", "No"))


class NumberField(forms.FloatField):
    """A number; a whole one stays whole."""

    def clean(self, value: Any) -> Any:
        """Return an int where nothing is lost by it."""
        found = super().clean(value)
        return int(found) if isinstance(found, float) and found.is_integer() else found


class LinesField(forms.CharField):
    """Texts, one a line."""

    widget = forms.Textarea

    def prepare_value(self, value: Any) -> Any:
        """Show a list as lines."""
        return "\n".join(value) if isinstance(value, (list, tuple)) else value

    def clean(self, value: Any) -> Any:
        """Return the lines that say something, or None."""
        return [line.strip() for line in super().clean(value).splitlines() if line.strip()] or None


class JsonField(forms.CharField):
    """Any value, written as JSON."""

    widget = forms.Textarea

    def to_python(self, value: Any) -> Any:
        """Return the value, or None for an empty text."""
        text = super().to_python(value)
        if not text:
            return None
        try:
            return json.loads(text)
        except (ValueError, RecursionError):
            raise forms.ValidationError("This is not JSON. Write it like {“name”: “value”}.")


def field_of(parameter: Parameter, initial: Any = None) -> forms.Field:
    """Return the field in which `parameter` is entered; what is left empty becomes None or an empty text."""
    shared: dict[str, Any] = {
        "label": parameter.title,
        "required": parameter.required,
        "help_text": parameter.help,
        "initial": initial,
    }
    if parameter.kind == "number":
        return NumberField(**shared, widget=forms.NumberInput(attrs={"step": "any"}))
    if parameter.kind == "yes_no":
        shared["initial"] = "" if initial is None else str(bool(initial)).lower()
        return forms.TypedChoiceField(**shared, choices=YES_NO, coerce=lambda text: text == "true", empty_value=None)
    if parameter.kind == "choice":
        return forms.ChoiceField(**shared, choices=[("", "Choose"), *((one, one) for one in parameter.choices)])
    if parameter.kind == "list":
        return LinesField(**shared, widget=forms.Textarea(attrs={"rows": 3}))
    if parameter.kind == "json":
        return JsonField(**shared, widget=forms.Textarea(attrs={"rows": 3}))
    if parameter.kind == "time":
        shared["widget"] = forms.TextInput(attrs={"placeholder": "2026-03-01T02:15:00Z"})
    return forms.CharField(**shared)
