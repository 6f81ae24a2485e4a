"""Connection forms, generated from a provider's declared fields. Service errors become field errors."""

from __future__ import annotations

import json
from collections.abc import Callable, Iterable, Mapping, Sequence
from typing import Any, TypeVar

from django import forms
from django.http import QueryDict
from django.utils.html import format_html_join

from apps.accounts.models import Organisation, Person
from apps.core.editing.edit_form import EditForm
from apps.core.exceptions import ApplicationError, ForbiddenError, InvalidInputError
from apps.core.forms import add_form_error
from apps.core.parsing.decimals import describe_ambiguous_decimal, is_ambiguous_decimal
from apps.providers import registry
from apps.providers.connections import credentials, lifecycle
from apps.providers.models import Connection, Runner
from apps.providers.views.runner_forms import build_runner_field, describe_runner_use, list_selectable_runners
from rollback_portal.sdk.capabilities.config_files import SupportsConfigFile
from rollback_portal.sdk.contract import Provider
from rollback_portal.sdk.declarations import Check, Field, Parameter
from rollback_portal.sdk.results import CheckResult

T = TypeVar("T")


def call_with_form_errors(form: forms.BaseForm, action: Callable[[], T]) -> T | None:
    """Run `action` and return its result, or add its ApplicationError to the form and return None.

    ForbiddenError propagates.
    """
    try:
        return action()
    except ForbiddenError:
        raise
    except ApplicationError as error:
        add_form_error(form, error)
        return None


class CredentialsForm(forms.Form):
    """A provider's credential fields. Their values are never rendered, even when the form has errors."""

    def __init__(self, provider: Provider, *args: Any, **kwargs: Any) -> None:
        super().__init__(*args, **kwargs)
        self.provider = provider
        for field_spec in provider.credentials:
            self.fields[f"credentials_{field_spec.name}"] = build_connection_field(field_spec, secret=True)

    def get_entered_values(self, prefix: str, field_specs: Iterable[Field]) -> dict[str, object]:
        """Return the non-empty values of the fields with `prefix`, keyed by the provider's field names."""
        values_by_name = {field.name: self.cleaned_data.get(f"{prefix}_{field.name}") for field in field_specs}
        return {name: value for name, value in values_by_name.items() if value not in (None, "")}


class ReplaceCredentialsForm(CredentialsForm):
    """Replaces a connection's credentials. Empty fields are unchanged; optional ones can be removed."""

    def __init__(self, connection: Connection, *args: Any, **kwargs: Any) -> None:
        super().__init__(registry.get_provider(connection.provider), *args, **kwargs)
        self.connection = connection
        self.stored_credential_names = frozenset(credentials.read_credentials_or_empty(connection))
        field_order = []
        for field_spec in self.provider.credentials:
            field_order += [f"credentials_{field_spec.name}", f"remove_{field_spec.name}"]
            if field_spec.name not in self.stored_credential_names:
                continue
            # A stored credential may be left empty to keep it, and an optional one may also be removed.
            self.fields[f"credentials_{field_spec.name}"].required = False
            if not field_spec.required:
                self.fields[f"remove_{field_spec.name}"] = forms.BooleanField(
                    label=f"Remove stored value: {field_spec.label}", required=False
                )
        self.order_fields(field_order)

    def clean(self) -> None:
        """Reject a submission that would change nothing."""
        if self.errors or not self.stored_credential_names:
            return
        has_removals = any(self.cleaned_data.get(f"remove_{name}") for name in self.stored_credential_names)
        new_credentials = self.get_entered_values("credentials", self.provider.credentials)
        if not has_removals and not new_credentials:
            raise forms.ValidationError("Enter at least one credential. Nothing was changed.")

    def replace(self, by: Person) -> Connection | None:
        """Replace the credentials. On failure, add the errors to the form and return None."""
        new_credentials = self.get_entered_values("credentials", self.provider.credentials)
        retained_names = {name for name in self.stored_credential_names if not self.cleaned_data.get(f"remove_{name}")}
        return call_with_form_errors(
            self,
            lambda: lifecycle.replace_credentials(
                self.connection, by=by, credentials=new_credentials, retained_names=retained_names
            ),
        )


class ConnectionForm(CredentialsForm):
    """Creates a connection. It has a runner field if the provider needs one or can use one of `runners`."""

    name = forms.CharField(max_length=120, help_text="A display name, for example “Vercel portal”.")
    field_order = ("name",)

    def __init__(self, provider: Provider, *args: Any, runners: Sequence[Runner] = (), **kwargs: Any) -> None:
        super().__init__(provider, *args, **kwargs)
        self.runners = runners
        # Settings that a pasted configuration file can supply are optional here, and are validated on saving instead.
        file_settings = provider.config_file_settings if isinstance(provider, SupportsConfigFile) else ()
        for field_spec in provider.settings:
            field = build_connection_field(field_spec)
            if field_spec.name in file_settings:
                field.required = False
            self.fields[f"settings_{field_spec.name}"] = field

        if provider.address_schemes:  # the provider accepts a custom URL
            self.fields["base_url"] = forms.CharField(
                label="Base URL",
                required=provider.address_required and not provider.default_base_url,
                max_length=500,
                help_text=_get_url_help_text(provider),
            )
        can_use_runner = bool(provider.runner_kind and runners)
        if provider.requires_runner or can_use_runner:
            self.fields["runner"] = build_runner_field(
                runners, required=provider.requires_runner, help_text=describe_runner_use(provider, runners)
            )

        leading_fields = ["name", "runner"] if provider.requires_runner else ["name"]
        setting_fields = [f"settings_{field_spec.name}" for field_spec in provider.settings]
        self.order_fields([*leading_fields, *setting_fields])

    def connect(self, organisation: Organisation, by: Person) -> Connection | None:
        """Create the connection. On failure, add the errors to the form and return None."""
        return call_with_form_errors(
            self,
            lambda: lifecycle.add_connection(
                organisation,
                by=by,
                provider=self.provider.slug,
                name=self.cleaned_data["name"],
                base_url=self.cleaned_data.get("base_url", ""),
                settings=self.get_entered_values("settings", self.provider.settings),
                credentials=self.get_entered_values("credentials", self.provider.credentials),
                runner=self.cleaned_data.get("runner"),
            ),
        )


def _get_url_help_text(provider: Provider) -> str:
    if provider.default_base_url:
        return f"Leave empty to use {provider.default_base_url}."
    return f"For example, {provider.address_example}." if provider.address_example else ""


class EditConnectionForm(EditForm, ConnectionForm):
    """Edits a connection's name, URL, settings and runner. Credentials are replaced separately."""

    def __init__(self, connection: Connection, data: Mapping[str, object] | None = None) -> None:
        provider = registry.get_provider(connection.provider)
        initial = {f"settings_{name}": value for name, value in connection.settings.items()}
        initial |= {"name": connection.name, "base_url": connection.base_url, "runner": connection.runner_id}
        runners = list_selectable_runners(connection.organisation_id, connection.runner_id)
        super().__init__(provider, data, initial=initial, runners=runners)
        for field_spec in provider.credentials:  # credentials are changed with ReplaceCredentialsForm instead
            del self.fields[f"credentials_{field_spec.name}"]
        if provider.credentials:
            self.fields["expires_on"] = forms.DateField(
                label="Credentials expire on",
                required=False,
                initial=connection.credentials_expire_on,
                widget=forms.DateInput({"type": "date"}, format="%Y-%m-%d"),
                help_text="If the provider does not report the date. Readiness warns two weeks before it.",
            )

    def change(self, connection: Connection, by: Person) -> Connection | None:
        """Update the connection. On failure, add the errors to the form and return None."""
        changes = {
            "name": self.cleaned_data["name"],
            "settings": self.get_entered_values("settings", self.provider.settings),
        }
        changes |= {name: self.cleaned_data[name] for name in ("base_url", "runner") if name in self.fields}
        updated_connection = call_with_form_errors(self, lambda: lifecycle.update(connection, by=by, **changes))
        if updated_connection is None or "expires_on" not in self.fields:
            return updated_connection
        return lifecycle.set_credentials_expiry(updated_connection, by=by, expires_on=self.cleaned_data["expires_on"])


class JsonObjectField(forms.CharField):
    """A JSON object, such as header names and values."""

    def prepare_value(self, value: object) -> object:
        """Render a stored object as JSON, and submitted text as it was typed."""
        return json.dumps(value, ensure_ascii=False) if isinstance(value, dict) else value

    def to_python(self, value: object) -> Any:
        """Parse the JSON, or return None for empty input."""
        text = super().to_python(value)
        if not text:
            return None
        try:
            return json.loads(text)
        except ValueError, RecursionError:
            raise forms.ValidationError('Invalid JSON. Example: {"Name": "value"}.')


class SecretTextarea(forms.Textarea):
    """Textarea for a multi-line credential. Its value is never rendered, even after an error."""

    render_value = False  # as on PasswordInput; EditForm skips such fields

    def format_value(self, value: object) -> str:
        """Always render an empty value."""
        return ""


def render_field_help(field_spec: Field) -> str:
    """Return a field's hint as HTML: its help text, where to get the value and the scope that it needs."""
    lines = (("", field_spec.help), ("Where to get it: ", field_spec.source), ("Scope: ", field_spec.scope))
    filled_lines = [(label, text) for label, text in lines if text]
    return format_html_join(" ", '<span class="hint-line"><b>{}</b>{}</span>', filled_lines)


def build_connection_field(field_spec: Field, *, secret: bool = False) -> forms.Field:
    """Return the form field for a declared setting or credential. A secret one never renders its value."""
    attributes = {"placeholder": field_spec.placeholder, "autocomplete": "off", "spellcheck": "false"}
    field_kwargs: dict[str, Any] = {
        "label": field_spec.label,
        # A `local_only` field is required only if the connection has no runner, which is checked on saving.
        "required": field_spec.required and not field_spec.local_only,
        "help_text": render_field_help(field_spec),
    }
    if field_spec.kind == "choice":
        blank_choice = ("", "Select an option" if field_spec.required else "Not set")
        choices = [(choice, choice) for choice in field_spec.choices]
        return forms.ChoiceField(**field_kwargs, choices=[blank_choice, *choices])
    field_class = JsonObjectField if field_spec.kind == "json" else forms.CharField
    return field_class(**field_kwargs, widget=_build_widget(field_spec.kind, attributes, secret=secret))


def _build_widget(kind: str, attributes: dict[str, str], *, secret: bool) -> forms.Widget:
    is_visible_json = kind == "json" and not secret  # secret JSON gets a password input
    if kind == "lines" or is_visible_json:
        textarea_class = SecretTextarea if secret else forms.Textarea
        return textarea_class({**attributes, "rows": "4"})
    if secret:  # "new-password" stops browsers autofilling the user's password
        return forms.PasswordInput({**attributes, "autocomplete": "new-password"})
    if kind == "number":
        return forms.NumberInput({**attributes, "step": "any"})
    input_classes = {"email": forms.EmailInput, "url": forms.URLInput}
    input_class = input_classes.get(kind, forms.TextInput)
    return input_class(attributes)


class CheckForm(forms.Form):
    """The parameters of one provider check. `result` is set once the check has run."""

    def __init__(self, check: Check, *args: Any, **kwargs: Any) -> None:
        super().__init__(*args, **kwargs)
        self.prefix = check.name
        self.check = check
        self.result: CheckResult | None = None
        for parameter in check.list_parameters():
            self.fields[parameter.name] = build_parameter_field(parameter)


def build_check_forms(provider: Provider, submitted_form: CheckForm | None = None) -> list[CheckForm]:
    """Return a form for each of the provider's checks, using `submitted_form` for its check."""
    check_forms = []
    for check in provider.checks:
        if submitted_form is not None and submitted_form.check.name == check.name:
            check_forms.append(submitted_form)
        else:
            check_forms.append(CheckForm(check))
    return check_forms


def bind_check_form(provider: Provider, post_data: QueryDict) -> CheckForm:
    """Return the bound form of the posted check. Raises InvalidInputError if the check is unknown."""
    name = str(post_data.get("check", ""))
    try:
        return CheckForm(provider.get_check(name), post_data)
    except KeyError:
        raise InvalidInputError(f"Unknown {provider.name} check.", field="check") from None


YES_NO_CHOICES = (("", "Not set"), ("true", "Yes"), ("false", "No"))


class NumberField(forms.FloatField):
    """A float field that returns whole numbers as ints."""

    def clean(self, value: object) -> object:
        number = super().clean(value)
        return int(number) if isinstance(number, float) and number.is_integer() else number


class LinesField(forms.CharField):
    """A list of strings, one per line."""

    widget = forms.Textarea

    def prepare_value(self, value: object) -> object:
        """Show a list as lines."""
        return "\n".join(value) if isinstance(value, (list, tuple)) else value

    def clean(self, value: object) -> object:
        """Return the stripped non-blank lines, or None if there are none."""
        return [line.strip() for line in super().clean(value).splitlines() if line.strip()] or None


def _parse_decimal(literal: str) -> float:
    if is_ambiguous_decimal(literal):
        raise forms.ValidationError(describe_ambiguous_decimal(literal))
    return float(literal)


class JsonField(forms.CharField):
    """Any JSON value."""

    widget = forms.Textarea

    def to_python(self, value: object) -> Any:
        """Parse the JSON, or return None for empty input."""
        text = super().to_python(value)
        if not text:
            return None
        try:
            return json.loads(text, parse_float=_parse_decimal)
        except ValueError, RecursionError:
            raise forms.ValidationError('Invalid JSON. Example: {"name": "value"}.')


def build_parameter_field(parameter: Parameter, initial: object = None) -> forms.Field:
    """Return the form field for `parameter`. Empty input cleans to None or an empty string."""
    field_kwargs: dict[str, Any] = {
        "label": parameter.title,
        "required": parameter.required,
        "help_text": parameter.help,
        "initial": initial,
    }
    if parameter.kind == "number":
        return NumberField(**field_kwargs, widget=forms.NumberInput(attrs={"step": "any"}))
    if parameter.kind == "yes_no":
        initial_choice = "true" if initial else "false"
        field_kwargs["initial"] = "" if initial is None else initial_choice
        return forms.TypedChoiceField(
            **field_kwargs, choices=YES_NO_CHOICES, coerce=lambda text: text == "true", empty_value=None
        )
    if parameter.kind == "choice":
        choices = [(choice, choice) for choice in parameter.choices]
        return forms.ChoiceField(**field_kwargs, choices=[("", "Select an option"), *choices])
    if parameter.kind == "list":
        return LinesField(**field_kwargs, widget=forms.Textarea(attrs={"rows": 3}))
    if parameter.kind == "json":
        return JsonField(**field_kwargs, widget=forms.Textarea(attrs={"rows": 3}))
    if parameter.kind == "time":
        field_kwargs["widget"] = forms.TextInput(attrs={"placeholder": "2026-03-01T02:15:00Z"})
    return forms.CharField(**field_kwargs)
