"""Forms for services and environments. Application errors become errors on the field they name."""

from __future__ import annotations

from collections.abc import Collection
from typing import Any, cast

from django import forms
from django.db.models import Q
from django.http import QueryDict

from apps.accounts.models import Organisation, Person
from apps.approvals.rules import ENVIRONMENT_KINDS, PRODUCTION
from apps.core.editing.edit_form import EditForm
from apps.core.parsing import ParseError
from apps.core.parsing.form_fields import DurationField
from apps.core.parsing.name_lists import parse_identifiers, parse_names
from apps.deployments.models import DEFAULT_VERIFICATION_MINUTES, MAX_VERIFICATION_MINUTES, ROLES, Environment, Service
from apps.deployments.services import lifecycle
from apps.deployments.services.description import (
    DependencySpec,
    change_service,
    list_components,
    list_dependencies,
    parse_dependency,
)
from apps.deployments.views.monitoring_forms import ScaleToZeroField
from apps.deployments.views.trial_forms import TrialSettingsForm
from apps.providers.models import Connection
from apps.providers.registry import get_provider
from apps.providers.views import call_with_form_errors

KIND_CHOICES = [(kind, kind.capitalize()) for kind in ENVIRONMENT_KINDS]
RELEASE_FIELD_NAMES = (
    "serving_path",
    "serving_header",
    "serving_json",
    "verification_minutes",
    "requires_rollback_readiness",
    "requires_verification_in",
)


class LinesField(forms.CharField):
    """A list of strings, entered one per line."""

    widget = forms.Textarea({"rows": 3})

    def prepare_value(self, value: object) -> object:
        return "\n".join(str(line) for line in value) if isinstance(value, list) else value

    def to_python(self, value: object) -> Any:
        """Return the non-empty lines."""
        return [line.strip() for line in (super().to_python(value) or "").splitlines() if line.strip()]


class NamesField(LinesField):
    """Names that may contain spaces, one per line. `known_names` are the names that the form displayed."""

    known_names: Collection[str] = ()

    def to_python(self, value: object) -> Any:
        """Return the names. Reject a line with commas that could be either one name or several."""
        try:
            return parse_names("\n".join(super().to_python(value)), self.known_names)
        except ParseError as error:
            raise forms.ValidationError(str(error)) from None


class TokensField(LinesField):
    """Tokens that contain no comma, entered on separate lines or on the same line."""

    def to_python(self, value: object) -> Any:
        return parse_identifiers("\n".join(super().to_python(value)))


class ServiceForm(forms.Form):
    """Creates a service."""

    name = forms.CharField(max_length=120)
    slug = forms.CharField(
        label="Slug",
        max_length=60,
        help_text="Lowercase letters, digits and hyphens.",
    )
    rto_minutes = DurationField(label="RTO (minutes)", initial=60, min_value=1, max_value=10_080)
    audience = forms.CharField(
        label="Affected users",
        required=False,
        max_length=200,
        help_text="For example: agencies and their clients.",
    )
    description = forms.CharField(required=False, max_length=2000, widget=forms.Textarea({"rows": 3}))

    def create(self, organisation: Organisation, by: Person) -> Service | None:
        """Create the service, or add the errors to the form and return None."""
        return call_with_form_errors(self, lambda: lifecycle.create_service(organisation, by=by, **self.cleaned_data))


class EditServiceForm(EditForm, ServiceForm):
    """Edits a service."""

    keep_if_omitted = ("slug",)
    fields_by_error_field = {"components": "parts"}

    slug = forms.CharField(
        max_length=60,
        help_text="Former slugs keep working in links, pipelines and playbooks. In new plans, the playbook "
        "placeholder “{service.slug}” becomes the new slug.",
    )
    parts = NamesField(
        label="Components",
        required=False,
        widget=forms.Textarea({"rows": 5}),
        help_text="One per line, using the names your users know, such as share links. Incidents can mark components "
        "as affected.",
    )
    dependencies = LinesField(
        label="Dependencies",
        required=False,
        widget=forms.Textarea({"rows": 5}),
        help_text="One per line, with an optional status page URL. For example: Database: Supabase "
        "https://status.supabase.com. Names of services in this portal are linked automatically.",
    )

    def __init__(self, service: Service, person: Person, data: QueryDict | None = None) -> None:
        self.person = person
        field_names = ("name", "slug", "rto_minutes", "audience", "description")
        initial = {name: getattr(service, name) for name in field_names}
        components = list_components(service)
        initial["parts"] = components  # "parts" is the form field for components
        initial["dependencies"] = [
            DependencySpec(dependency.purpose, dependency.name, dependency.internal_service, dependency.status_url)
            for dependency in list_dependencies(service, person)
        ]
        super().__init__(data, initial=initial)
        components_field = cast(NamesField, self.fields["parts"])
        components_field.known_names = {component.name for component in components}

    def update(self, service: Service) -> Service | None:
        """Update the service, or add the errors to the form and return None."""
        # A dependency can refer to another service by its name or by any of its slugs.
        other_services = Service.objects.visible_to(self.person).exclude(pk=service.pk)
        services_by_name = {}
        for other_service in other_services:
            for name in (*other_service.known_slugs, other_service.name):
                services_by_name[name.casefold()] = other_service

        values = dict(self.cleaned_data)
        values["components"] = values.pop("parts")  # the form field has an older name
        dependency_lines = values.pop("dependencies")
        dependencies = [parse_dependency(line, services_by_name) for line in dependency_lines]
        return call_with_form_errors(
            self,
            lambda: change_service(service, by=self.person, dependencies=dependencies, **values),
        )


class EnvironmentForm(TrialSettingsForm):
    """Creates an environment, with one connection field per role."""

    fields_by_error_field = {f"version_endpoint.{name}": f"serving_{name}" for name in ("path", "header", "json")}

    name = forms.CharField(max_length=60, initial="production")
    kind = forms.ChoiceField(choices=KIND_CHOICES)
    public_url = forms.CharField(
        label="Public URL",
        required=False,
        max_length=500,
        help_text="Used for synthetic checks. It can be private if it is the “url” in the hosting runner's file.",
    )
    serving_path = forms.CharField(
        label="Version endpoint",
        required=False,
        max_length=300,
        help_text="Path under the public URL that reports the live version, such as /api/health.",
    )
    serving_header = forms.CharField(label="Version header", required=False, max_length=300)
    serving_json = forms.CharField(label="Version JSON path (instead of a header)", required=False, max_length=300)
    verification_minutes = forms.IntegerField(
        label="Verification window (minutes)",
        required=False,
        min_value=1,
        max_value=MAX_VERIFICATION_MINUTES,
        initial=DEFAULT_VERIFICATION_MINUTES,
        help_text="How long each release is observed before it counts as verified.",
    )

    def __init__(
        self,
        organisation: Organisation,
        data: QueryDict | None = None,
        initial: dict[str, object] | None = None,
        environment: Environment | None = None,
    ) -> None:
        """Add a field for each connection role, such as hosting, that one of the connections can fill."""
        super().__init__(environment, data, initial)
        if environment is None:
            self.fields["monitoring_continuous"] = ScaleToZeroField()
            del self.initial["monitoring_continuous"]
        connections = Connection.objects.active_in(organisation)
        roles_by_connection = {connection.pk: get_provider(connection.provider).roles for connection in connections}
        for role, title in ROLES.items():
            # A provider that declares no roles supports all of them.
            eligible_ids = [pk for pk, roles in roles_by_connection.items() if not roles or role in roles]
            if eligible_ids:
                choices = connections.filter(pk__in=eligible_ids)
                self.fields[f"connections_{role}"] = forms.ModelChoiceField(
                    choices, label=title, required=False, empty_label="None"
                )

    @property
    def release_fields(self) -> list[forms.BoundField]:
        return [self[name] for name in RELEASE_FIELD_NAMES if name in self.fields]

    @property
    def connection_fields(self) -> list[forms.BoundField]:
        return [self[f"connections_{role}"] for role in ROLES if f"connections_{role}" in self.fields]

    def create(self, service: Service, by: Person) -> Environment | None:
        """Create the environment, or add the errors to the form and return None."""
        values = self.cleaned_data
        connections_by_role = {
            role: connection for role, connection in self._get_selected_connections().items() if connection
        }
        return call_with_form_errors(
            self,
            lambda: lifecycle.create_environment(
                service,
                by=by,
                name=values["name"],
                kind=values["kind"],
                public_url=values["public_url"],
                version_endpoint=self._get_version_endpoint(),
                connections=connections_by_role,
                verification_minutes=values["verification_minutes"] or DEFAULT_VERIFICATION_MINUTES,
                monitoring=self.get_monitoring_change(),
            ),
        )

    def get_newly_assigned_roles(self) -> set[str]:
        return {
            role
            for role, connection in self._get_selected_connections().items()
            if connection and connection.pk != self.initial.get(f"connections_{role}")
        }

    def _get_version_endpoint(self) -> dict[str, str]:
        values = {name: self.cleaned_data[f"serving_{name}"] for name in ("path", "header", "json")}
        return {name: value for name, value in values.items() if value}

    def _get_selected_connections(self) -> dict[str, Connection | None]:
        field_names = {role: f"connections_{role}" for role in ROLES}
        return {role: self.cleaned_data[name] for role, name in field_names.items() if name in self.fields}


class EditEnvironmentForm(EditForm, EnvironmentForm):
    """Edits an environment."""

    keep_if_omitted = ("name", "requires_verification_in")
    field_dependencies = {"monitoring_headers": "public_url"}  # never send secrets to a URL that the user did not see

    name = forms.CharField(
        max_length=60,
        help_text="Former names keep working in links and pipelines. In new plans, the playbook placeholder "
        "“{environment.name}” becomes the new name.",
    )
    kind = forms.ChoiceField(
        choices=KIND_CHOICES,
        required=False,
        help_text="Changing a production environment to another kind requires a second user's approval.",
    )
    requires_rollback_readiness = forms.NullBooleanField(  # None if the request omits it
        label="Require rollback readiness",
        widget=forms.Select(choices=[(False, "No, only warn"), (True, "Yes, block the release")]),
        help_text="What the deploy gate does if a release could not be rolled back. A block can be overridden.",
    )

    def __init__(self, environment: Environment, data: QueryDict | None = None) -> None:
        initial = {f"serving_{name}": value for name, value in environment.version_endpoint.items()}
        initial |= {f"connections_{binding.role}": binding.connection_id for binding in environment.connections.all()}
        initial["name"] = environment.name
        initial["public_url"] = environment.public_url
        initial["verification_minutes"] = environment.verification_minutes
        initial["requires_rollback_readiness"] = environment.requires_rollback_readiness
        # An unrecognised kind counts as production, so show it as such.
        initial["kind"] = PRODUCTION if environment.is_production else environment.kind
        super().__init__(environment.organisation, data, initial, environment)
        self._add_requirement_field(environment)

    def _add_requirement_field(self, environment: Environment) -> None:
        """Add a field to choose another environment in which releases must be verified first, if there is one."""
        is_selectable = Q(archived_at=None) | Q(pk=environment.requires_verification_in_id)
        sources = environment.service.environments.filter(is_selectable).exclude(pk=environment.pk).order_by("name")
        if not sources:
            return
        self.fields["requires_verification_in"] = forms.ModelChoiceField(
            sources,
            label="Require verification in",
            required=False,
            empty_label="Not required",
            initial=environment.requires_verification_in_id,
            help_text="The deploy gate blocks a release until it is verified there. Rollbacks are never blocked.",
        )

    def update(self, environment: Environment, by: Person) -> Environment | None:
        """Update the environment, or add the errors to the form and return None."""
        return call_with_form_errors(
            self,
            lambda: lifecycle.change_environment(
                environment,
                by=by,
                name=self.cleaned_data["name"],
                kind=self.cleaned_data["kind"] or None,
                public_url=self.cleaned_data["public_url"],
                version_endpoint=self._get_version_endpoint(),
                connections=self._get_selected_connections(),
                verification_minutes=self.cleaned_data["verification_minutes"],
                requires_verification_in=self.cleaned_data.get("requires_verification_in", "unchanged"),
                requires_rollback_readiness=self.cleaned_data["requires_rollback_readiness"],
                target_trials=self.get_trial_change(),
                monitoring=self.get_monitoring_change(),
            ),
        )
