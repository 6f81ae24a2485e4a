"""Forms for share links, the status page, corrections and subscriptions."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from datetime import datetime, timedelta
from uuid import UUID

from django import forms
from django.core.files.uploadedfile import UploadedFile
from django.http import QueryDict
from django.utils import timezone
from django.utils.datastructures import MultiValueDict

from apps.core.editing.edit_form import EditForm
from apps.core.exceptions import ApplicationError
from apps.deployments.models import Environment
from apps.notifications.formats import is_email_provider
from apps.providers.models import Connection
from apps.status_pages.models import Component, StatusPage
from apps.status_pages.status_page.logo import MAX_LOGO_BYTES, MAX_LOGO_KILOBYTES, MEDIA_TYPES, validate_logo
from apps.timeline.models import Visibility

LINK_EXPIRY_CHOICES = (("24", "In 1 day"), ("168", "In 7 days"), ("1", "In 1 hour"), ("", "Never"))


class LinkForm(forms.Form):
    audience = forms.ChoiceField(
        label="Audience",
        choices=(
            (Visibility.STAKEHOLDER, "Stakeholders (stakeholder and public updates)"),
            (Visibility.PUBLIC, "Public (public updates only)"),
        ),
    )
    hours = forms.TypedChoiceField(
        label="Expires", required=False, choices=LINK_EXPIRY_CHOICES, initial="168", coerce=int, empty_value=None
    )

    def get_expiry(self) -> datetime | None:
        """Return when a link that is created now expires."""
        hours = self.cleaned_data["hours"]
        return timezone.now() + timedelta(hours=hours) if hours else None


class StatusPageForm(EditForm):
    """Status page settings: whether it is public, its logo, and the component name of each environment."""

    open = forms.BooleanField(label="Make the status page public", required=False)
    shows_outages = forms.TypedChoiceField(
        label="Measured outages",
        choices=[("True", "Show them automatically"), ("False", "Show “Unknown” until a responder decides")],
        coerce=lambda value: value == "True",
        empty_value=None,
        required=False,
        widget=forms.RadioSelect,
        help_text="When a component’s public URL has failed its checks for a minute, visitors see an outage, with no "
        "title or cause. It counts against uptime, and no email is sent.",
    )
    intro = forms.CharField(
        label="Introduction", required=False, max_length=1000, widget=forms.Textarea(attrs={"rows": 2})
    )

    email_connection = forms.ModelChoiceField(
        label="Email connection for subscribers",
        queryset=Connection.objects.none(),
        required=False,
        empty_label="None (subscriptions disabled)",
    )

    logo = forms.FileField(
        label="Logo",
        required=False,
        allow_empty_file=True,  # rejected by clean_logo(), like any other file that is not an image
        widget=forms.FileInput(attrs={"accept": ",".join(MEDIA_TYPES)}),
        help_text=f"A PNG, JPEG or WebP image of up to {MAX_LOGO_KILOBYTES} KB. It is shown 40 pixels high.",
    )
    remove_logo = forms.BooleanField(label="Remove the current logo", required=False)

    def __init__(
        self,
        data: QueryDict | None,
        files: MultiValueDict[str, UploadedFile] | None,
        *,
        page: StatusPage,
        environments: Iterable[Environment],
        names: dict[UUID, str],
        has_logo: bool,
    ) -> None:
        """Add a name field per environment. `names` has the stored public component names by environment ID."""
        initial = {"open": page.open, "intro": page.intro, "email_connection": page.email_connection_id}
        if page.shows_outages is not None or not page.open:  # a public page discloses more only by explicit choice
            initial["shows_outages"] = str(page.shows_outages is not False)
        super().__init__(data, files, initial=initial)
        if not has_logo:
            del self.fields["remove_logo"]

        connections = Connection.objects.active_in(page.organisation_id)
        email_connection_ids = [connection.pk for connection in connections if is_email_provider(connection.provider)]
        field = self.fields["email_connection"]
        assert isinstance(field, forms.ModelChoiceField)
        field.queryset = connections.filter(pk__in=email_connection_ids)

        self.component_names = names
        # A search can hide some environments on the page, so a POST covers only those whose fields were submitted.
        self.environments = [
            environment for environment in environments if not data or f"name_{environment.pk}" in data
        ]
        # Prefill the fields only while the page has no components. A form that was opened before the last component was
        # removed must not mistake these suggestions for newly stored names.
        self.suggests_names = not names and (not data or "suggests_names" in data)
        for environment in self.environments:
            default_name = environment.service.name if self.suggests_names else ""
            self.fields[f"name_{environment.pk}"] = forms.CharField(
                label=f"{environment.service.name}, {environment.name}",
                required=False,
                max_length=120,
                initial=names.get(environment.pk, default_name),
                widget=forms.TextInput(attrs={"placeholder": "Hidden"}),
            )

    @property
    def component_fields(self) -> list[forms.BoundField]:
        return [self[f"name_{environment.pk}"] for environment in self.environments]

    def clean_logo(self) -> bytes | None:
        """Return the content of the uploaded image, or None if no file was chosen."""
        if (upload := self.cleaned_data["logo"]) is None:
            return None
        content: bytes = upload.read(MAX_LOGO_BYTES + 1)  # the extra byte lets validation detect an oversized file
        try:
            validate_logo(content)
        except ApplicationError as error:
            raise forms.ValidationError(error.message, code=error.code) from error
        return content

    def get_component_names(self, order: Iterable[Environment]) -> dict[UUID, str]:
        """Return each environment's public component name by environment ID, sorted like `order`.

        Environments that were not on the form keep their stored name. A blank name hides the environment.
        """
        submitted = {environment.pk: self.cleaned_data[f"name_{environment.pk}"] for environment in self.environments}
        names = self.component_names | submitted
        ordered_names = {environment.pk: names.get(environment.pk, "") for environment in order}
        return {environment_id: name for environment_id, name in ordered_names.items() if name.strip()}


class CorrectionForm(EditForm):
    text = forms.CharField(
        label="Message",
        max_length=4000,
        widget=forms.Textarea(attrs={"rows": 4}),
        help_text="The update will be marked as edited. Sent emails and the audit log keep the original text.",
    )


class ComponentSelectionForm(forms.Form):
    """The components that a subscriber follows. The field is omitted for a single component or incident."""

    parts = forms.MultipleChoiceField(
        label="Components",
        required=False,
        widget=forms.CheckboxSelectMultiple,
        help_text="Leave all unchecked to subscribe to every component.",
        error_messages={"invalid_choice": "A selected component is no longer on the status page. Select again."},
    )

    def __init__(
        self, data: QueryDict | None, *, components: Sequence[Component], selected_ids: Sequence[UUID] = ()
    ) -> None:
        """List the components as choices of the "parts" field, or remove the field if there is nothing to choose."""
        super().__init__(data, initial={"parts": [str(component_id) for component_id in selected_ids]})
        field = self.fields["parts"]
        assert isinstance(field, forms.MultipleChoiceField)
        field.choices = [(str(component.pk), component.name) for component in components]
        has_submitted_selection = "parts" in self.data  # the page may have had more components when it was opened
        if len(components) < 2 and not has_submitted_selection:
            del self.fields["parts"]

    def get_selected_ids(self) -> list[UUID]:
        return [UUID(component_id) for component_id in self.cleaned_data.get("parts", [])]


class EditSubscriptionForm(EditForm, ComponentSelectionForm):
    """Edits the components that a subscriber follows."""


class SubscribeForm(ComponentSelectionForm):
    address = forms.CharField(
        label="Email address", max_length=254, widget=forms.EmailInput(attrs={"autocomplete": "email"})
    )
    field_order = ("address", "parts")
