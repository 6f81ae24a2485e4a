"""Forms about what runs; what a verb refuses becomes an error of the field it names."""

from __future__ import annotations

from collections.abc import Collection
from typing import Any, cast

from django import forms

from apps.accounts.local_times import ClockField
from apps.accounts.models import Organisation, Person
from apps.accounts.parsing import Unreadable
from apps.accounts.parsing.form_fields import LengthField
from apps.accounts.parsing.name_lists import names_of, words_of
from apps.approvals.rules.matching import PRODUCTION
from apps.approvals.rules.vocabulary import ENVIRONMENT_KINDS
from apps.deployments import lifecycle, service_description
from apps.deployments.connection_roles import ROLES
from apps.deployments.models import Deployment, Environment, Service
from apps.providers.models import Connection
from apps.providers.registry import provider
from apps.providers.views.forms import attempt

KINDS = [(kind, kind.capitalize()) for kind in ENVIRONMENT_KINDS]
UNKNOWN_OR_NOT = [("", "Nobody knows yet"), ("yes", "Yes"), ("no", "No")]


class LinesField(forms.CharField):
    """A list of texts, one on each line."""

    widget = forms.Textarea({"rows": 3})

    def prepare_value(self, value: Any) -> Any:
        """Show a list as lines."""
        return "\n".join(str(one) for one in value) if isinstance(value, list) else value

    def to_python(self, value: Any) -> Any:
        """Return the lines that are not empty."""
        return [line.strip() for line in (super().to_python(value) or "").splitlines() if line.strip()]


class NamesField(LinesField):
    """Names that may hold a blank, one on each line. `known` are those that exist, as the form has shown them."""

    known: Collection[str] = ()

    def to_python(self, value: Any) -> Any:
        """Return the names. A line with commas that can be one name or several is refused."""
        try:
            return names_of("\n".join(super().to_python(value)), self.known)
        except Unreadable as problem:
            raise forms.ValidationError(str(problem)) from None


class WordsField(LinesField):
    """Words without a comma in them, on lines of their own or side by side."""

    def to_python(self, value: Any) -> Any:
        """Return the words."""
        return words_of("\n".join(super().to_python(value)))


class ServiceForm(forms.Form):
    """Something customers use."""

    name = forms.CharField(max_length=120)
    slug = forms.CharField(
        label="Short name",
        max_length=60,
        help_text="Small letters, digits and “-”. It is typed to approve what cannot be undone.",
    )
    rto_minutes = LengthField(label="Recovery deadline, minutes", initial=60, min_value=1, max_value=10_080)
    audience = forms.CharField(
        label="Who is affected",
        required=False,
        max_length=200,
        help_text="For example: agencies and their clients.",
    )
    description = forms.CharField(required=False, max_length=2000, widget=forms.Textarea({"rows": 3}))

    def create(self, organisation: Organisation, by: Person) -> Service | None:
        """Add the service, or return None with the errors in the form."""
        return attempt(self, lambda: lifecycle.create_service(organisation, by=by, **self.cleaned_data))


class ChangedServiceForm(ServiceForm):
    """What is said of a service; its short name stays."""

    slug = None  # type: ignore[assignment]
    parts = NamesField(
        required=False,
        widget=forms.Textarea({"rows": 5}),
        help_text="One on each line, as people call them: share links. They are marked when an incident touches them.",
    )
    dependencies = LinesField(
        label="Depends on",
        required=False,
        widget=forms.Textarea({"rows": 5}),
        help_text="One on each line, with the address of its status page if it has one: Database: Supabase "
        "https://status.supabase.com. The name of a service from here leads to it.",
    )

    def __init__(self, service: Service, person: Person, data: Any = None) -> None:
        self.person = person
        names = ("name", "rto_minutes", "audience", "description")
        initial: dict[str, Any] = {name: getattr(service, name) for name in names}
        initial["parts"] = service_description.parts_of(service)
        initial["dependencies"] = [
            service_description.Needed(one.purpose, one.name, one.own, one.status_url)
            for one in service_description.dependencies_of(service, person)
        ]
        super().__init__(data, initial=initial)
        cast(NamesField, self.fields["parts"]).known = {part.name for part in initial["parts"]}

    def change(self, service: Service) -> Service | None:
        """Change the service, or return None with the errors in the form."""
        seen = Service.objects.visible_to(self.person).exclude(pk=service.pk)
        known = {word.casefold(): one for one in seen for word in (one.slug, one.name)}
        given = dict(self.cleaned_data)
        needed = [service_description.read_line(line, known) for line in given.pop("dependencies")]
        return attempt(
            self, lambda: service_description.change_service(service, by=self.person, dependencies=needed, **given)
        )


class EnvironmentForm(forms.Form):
    """Where a service runs, and through which connection each role is filled."""

    name = forms.CharField(max_length=60, initial="production")
    kind = forms.ChoiceField(choices=KINDS)
    public_url = forms.CharField(
        label="Public address",
        required=False,
        max_length=500,
        help_text="Checks ask this address from outside.",
    )
    serving_path = forms.CharField(
        label="Where it tells its version",
        required=False,
        max_length=300,
        help_text="A path below the public address, for example /api/health.",
    )
    serving_header = forms.CharField(label="… in this header", required=False, max_length=300)
    serving_json = forms.CharField(label="… or at this place of its JSON", required=False, max_length=300)

    def __init__(self, organisation: Organisation, *args: Any, **kwargs: Any) -> None:
        super().__init__(*args, **kwargs)
        rows = Connection.objects.kept(organisation)
        able = {row.pk: provider(row.provider).roles for row in rows}
        for role, title in ROLES.items():
            fitting = [pk for pk, roles in able.items() if not roles or role in roles]
            if fitting:
                choices = rows.filter(pk__in=fitting)
                self.fields[f"connections_{role}"] = forms.ModelChoiceField(
                    choices, label=title, required=False, empty_label="None"
                )

    def create(self, service: Service, by: Person) -> Environment | None:
        """Add the environment, or return None with the errors in the form."""
        given = self.cleaned_data
        roles = {role: chosen for role, chosen in self._chosen().items() if chosen}
        return attempt(
            self,
            lambda: lifecycle.create_environment(
                service,
                by=by,
                name=given["name"],
                kind=given["kind"],
                public_url=given["public_url"],
                serving=self._serving(),
                connections=roles,
            ),
        )

    def _serving(self) -> dict[str, str]:
        given = {name: self.cleaned_data[f"serving_{name}"] for name in ("path", "header", "json")}
        return {name: value for name, value in given.items() if value}

    def _chosen(self) -> dict[str, Connection | None]:
        names = {role: f"connections_{role}" for role in ROLES}
        return {role: self.cleaned_data[name] for role, name in names.items() if name in self.fields}


class ChangedEnvironmentForm(EnvironmentForm):
    """What of an environment may change; its name may not."""

    name = None  # type: ignore[assignment]
    kind = forms.ChoiceField(
        choices=KINDS,
        required=False,
        help_text="One more person has to approve before it is anything else than production.",
    )

    def __init__(self, environment: Environment, *args: Any) -> None:
        initial: dict[str, Any] = {f"serving_{name}": value for name, value in environment.serving.items()}
        initial |= {f"connections_{one.role}": one.connection_id for one in environment.connections.all()}
        initial["public_url"] = environment.public_url
        initial["kind"] = PRODUCTION if environment.is_production else environment.kind
        super().__init__(environment.organisation, *args, initial=initial)

    def change(self, environment: Environment, by: Person) -> Environment | None:
        """Change the environment, or return None with the errors in the form."""
        return attempt(
            self,
            lambda: lifecycle.change_environment(
                environment,
                by=by,
                kind=self.cleaned_data["kind"] or None,
                public_url=self.cleaned_data["public_url"],
                serving=self._serving(),
                connections=self._chosen(),
            ),
        )


class MigrationsField(LinesField):
    """Migrations, one on each line: id, additive or destructive, reversible or irreversible."""

    def to_python(self, value: Any) -> Any:
        """Return the migrations as the verb takes them."""
        return [self._migration(line.split()) for line in super().to_python(value)]

    def _migration(self, words: list[str]) -> dict[str, Any]:
        if len(words) != 3 or words[2] not in ("reversible", "irreversible"):
            raise forms.ValidationError("Write on each line: id, additive or destructive, reversible or irreversible.")
        return {"id": words[0], "kind": words[1], "reversible": words[2] == "reversible"}


class DeploymentForm(forms.Form):
    """One release and what it changed."""

    version = forms.CharField(max_length=100)
    reference = forms.CharField(max_length=200, help_text="The provider's own id, for example dpl_….")
    commit = forms.CharField(required=False, max_length=64)
    deployed_at = ClockField(label="When it went out", required=False, help_text="In your time zone; empty for now.")
    author = forms.CharField(label="By", required=False, max_length=200)
    summary = forms.CharField(required=False, max_length=300)
    good = forms.ChoiceField(label="Did it work?", choices=UNKNOWN_OR_NOT, required=False)
    preview_reviewed = forms.ChoiceField(label="Was its preview reviewed?", choices=UNKNOWN_OR_NOT, required=False)
    flags = WordsField(required=False, help_text="Flags it brought, one on each line.")
    migrations = MigrationsField(
        required=False, help_text="One on each line: 0042_drop_tokens destructive irreversible"
    )
    env_changes = WordsField(
        label="Changed variables", required=False, help_text="Their names, one on each line; never values."
    )
    losses = LinesField(
        label="What a rollback loses",
        required=False,
        help_text="One on each line; approvers have to accept it.",
    )
    playbook = forms.CharField(required=False, max_length=100, help_text="The playbook for taking it back.")

    def register(self, environment: Environment, by: Person) -> Deployment | None:
        """Register it, or return None with the errors in the form."""
        said = dict(self.cleaned_data)
        for name in ("good", "preview_reviewed"):
            said[name] = {"yes": True, "no": False}.get(said[name])
        return attempt(self, lambda: lifecycle.register_deployment(environment, by=by, **said))


class VerdictForm(forms.Form):
    """Why a deployment is good, or unfit to go back to."""

    reason = forms.CharField(max_length=500)
    good = forms.ChoiceField(choices=[("yes", "Good"), ("no", "Unfit")])
