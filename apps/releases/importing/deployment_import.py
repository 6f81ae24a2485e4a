"""Bulk import and export of past deployments, so that rollback targets exist from the first day."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping, Sequence
from datetime import UTC
from functools import partial
from string import hexdigits
from typing import Any, NamedTuple
from uuid import UUID

from django import forms
from django.utils import timezone

from apps.accounts.models import Person, get_organisation_time_zone
from apps.accounts.permission_codes import REGISTER_DEPLOYMENTS
from apps.accounts.permissions import Principal, may_in_any_scope
from apps.core.parsing import ParseError
from apps.core.parsing.datetimes import starts_with_date
from apps.core.parsing.name_lists import parse_identifiers
from apps.core.parsing.text import clean_name, clean_text
from apps.core.parsing.whitespace import excerpt
from apps.core.pickers.form_fields import PickerField
from apps.deployments import permissions, validation
from apps.deployments.models import Deployment, Environment, list_spellings
from apps.deployments.services import format_archived_reason
from apps.releases.importing.import_changes import CHANGE_COLUMNS, format_changes, read_changes
from apps.releases.importing.import_history import HISTORY_COLUMNS, apply_history, format_history, read_history
from apps.releases.importing.import_statuses import STATUS_COLUMNS, read_deployment_status
from apps.releases.targets.eligibility import annotate_eligibility, get_eligibility
from apps.releases.tracking.bulk_registration import RegistrationRequest, register_deployments
from apps.web.bulk_import import (
    TIMESTAMP_QUALIFIER_COLUMNS,
    Column,
    ImportContext,
    ImportEntry,
    Importer,
    Row,
    RowParser,
    read_flag,
    read_timestamp,
)
from apps.web.pickers import get_picker

COLUMNS = (
    Column("version", (
        "tag", "tag name", "release", "release name", "versión", "versione", "バージョン",
    ), required=True),
    # The time at which a release went live is preferred to the time at which its deployment started.
    Column("deployed_at", (
        "deployed", "deployed on", "deployment date", "deploy date", "date deployed", "deployment time", "deploy time",
        "finished at", "completed at", "released at", "released", "release date", "published at", "timestamp",
        "date time", "date", "when", "zeitpunkt", "datum", "fecha", "data", "日付", "time", "end date", "started at",
        "start date", "created at", "created",
    ), required=True, accepts=starts_with_date, has_zone=True),
    *TIMESTAMP_QUALIFIER_COLUMNS,
    Column("reference", ("provider id", "deployment id", "uid", "deployment", "id")),
    Column("service", ("application", "app", "dienst", "servicio", "project", "repository")),
    Column("environment", ("env", "umgebung", "entorno", "environnement", "target", "stage")),
    Column("commit", ("commit sha", "git sha", "git commit", "sha", "head sha", "hash", "revision"),
        accepts=lambda cell: len(cell) >= 7 and set(cell) <= set(hexdigits)),
    Column("author", ("deployed by", "released by", "by", "who", "creator", "user", "autor", "auteur")),
    Column("summary", ("title", "commit message", "message", "description", "beschreibung", "changes", "notes")),
    *STATUS_COLUMNS,
    Column("flags", ("feature flags", "flag")),
    Column("image_digest"),
    Column("preview_reviewed"),
    Column("playbook"),
    *CHANGE_COLUMNS,
    *HISTORY_COLUMNS,
)  # fmt: skip
MAX_SUMMARY_LENGTH = 300
GOOD_LABELS = {True: "yes", False: "no", None: "unknown"}
BOOLEAN_CELLS = {True: "yes", False: "no", None: ""}


def _load_registered_names(environments: Sequence[Environment]) -> dict[UUID, set[str]]:
    """Return the references, aliases and version spellings of registered deployments, by environment ID."""
    names: dict[UUID, set[str]] = {environment.pk: set() for environment in environments}
    registered = Deployment.objects.filter(environment__in=environments, discovered=False)
    rows = registered.values_list("environment_id", "reference", "version", "aliases")
    for environment_id, reference, version, aliases in rows:
        names[environment_id].update([reference, *aliases, *list_spellings(version)])
    return names


def _format_status_cells(row: Row) -> str:
    """Join the text of the row's status cells. A file can have several status columns."""
    status_cells = row.sources.get("status", ())
    return ", ".join(excerpt(cell.text) for cell in status_cells if cell.text)


def build_row_validator(import_request: ImportContext) -> RowParser:
    """Load the known environments and deployments, and return a function that validates one row."""
    environments = list_registrable_environments(import_request.by)
    registered_names = _load_registered_names(environments)
    playbook_slugs = set(import_request.organisation.playbooks.values_list("slug", flat=True))
    zone = get_organisation_time_zone(import_request.organisation)
    now = timezone.now()

    def validate_row(row: Row) -> ImportEntry:
        """Parse a row into the deployment fields to save and the details to show in the import preview."""
        cells = row.cells
        status = read_deployment_status(row)
        if status.skip_reason:
            return ImportEntry.for_skipped_row(row, status.skip_reason)
        environment = _resolve_environment(cells, environments, import_request.options.get("environment"))
        version = clean_name(cells.get("version", ""), "version", limit=100)
        reference = clean_name(cells.get("reference", "") or version, "reference", limit=200)
        timestamp = read_timestamp(row, "deployed_at", date_order=import_request.date_order, default_zone=zone, now=now)
        summary = " ".join(cells.get("summary", "").split())
        text_fields = {
            "commit": clean_text(cells.get("commit", ""), "commit", limit=64, required=False),
            "author": clean_text(cells.get("author", ""), "author", limit=200, required=False),
            "summary": summary[:MAX_SUMMARY_LENGTH],
        }
        flags = parse_identifiers(cells.get("flags", ""))
        fields = {
            "environment": environment,
            "version": version,
            "reference": reference,
            "deployed_at": timestamp.value.astimezone(UTC),
            "flags": flags,
            **text_fields,
        }
        details = {
            "read_as": f"{timestamp.value:%Y-%m-%d %H:%M} {timestamp.value.tzinfo}",  # how the date was interpreted
            "status": _format_status_cells(row),
            "reference": cells.get("reference", ""),
            **text_fields,
            "flags": ", ".join(flags),
        }
        warnings = [*status.warnings, *timestamp.warnings]
        if len(summary) > MAX_SUMMARY_LENGTH:
            warnings.append(f"The summary is shortened to {MAX_SUMMARY_LENGTH} characters.")
        label = f"{version} in {environment}, {timestamp.value.astimezone(zone):%Y-%m-%d %H:%M %Z}"

        existing_names = registered_names[environment.pk]
        is_duplicate = reference in existing_names or version in existing_names
        safety = _read_safety_columns(row, status.good, playbook_slugs)
        return ImportEntry(
            key=(environment.pk, reference),
            summary=label,
            value=fields | safety.fields,
            skip_reason="Already registered." if is_duplicate else "",
            details=details | safety.details,
            warnings=[*warnings, *safety.warnings],
        )

    return validate_row


class SafetyColumns(NamedTuple):
    """The values that decide how safe a rollback to or across a deployment is, and their preview."""

    fields: dict[str, Any]
    details: dict[str, str]
    warnings: list[str]


def _read_safety_columns(row: Row, good: bool | None, playbook_slugs: Collection[str]) -> SafetyColumns:
    """`good` is what the row's status columns say. A verdict overrules it."""
    changes = read_changes(row)
    history = read_history(row)
    warnings = list(changes.warnings)
    if history.is_known_bad:
        good = False
    elif history.verdicts and good:
        good = None
    playbook = row.cells.get("playbook", "")
    if playbook and playbook not in playbook_slugs:
        warnings.append(f"Playbook “{excerpt(playbook)}” not found. The deployment is imported without it.")
        playbook = ""
    fields = {
        "good": good,
        "image_digest": validation.clean_image_digest(row.cells.get("image_digest", "")),
        "preview_reviewed": read_flag(row, "preview_reviewed"),
        "playbook": playbook,
        "migrations": changes.migrations,
        "losses": changes.losses,
        "env_changes": changes.env_changes,
        "history": history,
    }
    details = {"good": GOOD_LABELS[good], "verdicts": ", ".join(sorted(history.verdicts)), **changes.details}
    return SafetyColumns(fields, details, warnings)


def import_deployments(import_request: ImportContext, rows: Sequence[Mapping[str, Any]]) -> str:
    """Register the deployments, oldest first, then schedule a poll of the hosting provider for the live one."""
    requests = []
    for row in rows:
        fields = dict(row)
        environment = fields.pop("environment")
        history = fields.pop("history")
        on_stored = partial(apply_history, history=history)
        requests.append(
            RegistrationRequest(environment, fields, history.may_go_live, on_stored, history.depends_on_order)
        )
    register_deployments(requests, by=import_request.by)
    environment_ids = {row["environment"].pk for row in rows}
    Environment.objects.filter(pk__in=environment_ids).update(next_poll_at=None)  # poll immediately
    return "You can select them as rollback targets. Automatic rollbacks use only those that are known good."


def export_deployments(import_request: ImportContext) -> Iterator[Mapping[str, str]]:
    """Yield deployments in the import format, newest first.

    Those found only by polling are included. Without them, their marks would be lost, and a rollback across one would
    seem to have no migrations instead of unknown ones.
    """
    deployments = Deployment.objects.filter(environment__in=list_registrable_environments(import_request.by))
    annotated = annotate_eligibility(deployments.select_related("service", "environment", "rolled_back_to"))
    for deployment in annotated.order_by("-deployed_at", "pk"):
        # Earlier versions ignore the verdicts, so they must not read an overruled mark.
        is_overruled = deployment.good and get_eligibility(deployment).is_excluded
        yield {
            "version": deployment.version,
            "reference": deployment.reference,
            "commit": deployment.commit,
            "author": deployment.author,
            "summary": deployment.summary,
            "deployed_at": deployment.deployed_at.isoformat(),
            "service": deployment.service.slug,
            "environment": deployment.environment.name,
            "good": "" if is_overruled else BOOLEAN_CELLS[deployment.good],
            "flags": "; ".join(deployment.flags),
            "image_digest": deployment.image_digest,
            "preview_reviewed": BOOLEAN_CELLS[deployment.preview_reviewed],
            "playbook": deployment.playbook,
            **format_changes(deployment),
            **format_history(deployment),
        }


def list_registrable_environments(by: Principal) -> list[Environment]:
    """Return the environments in which `by` may register deployments."""
    visible = Environment.objects.visible_to(by).select_related("service").order_by("service__name", "-kind", "name")
    return [environment for environment in visible if permissions.may_register(by, environment)]


def _resolve_environment(
    cells: Mapping[str, str], environments: Sequence[Environment], default_id: UUID | None
) -> Environment:
    """Return the environment that a row refers to, using the import's default for anything omitted."""
    environments_by_id = {str(environment.pk): environment for environment in environments}
    default = environments_by_id.get(str(default_id))
    service = cells.get("service", "")
    name = cells.get("environment", "")
    requested_label = " ".join(filter(None, (service, name)))
    if default and not requested_label:
        return _require_active(default)

    matches = _match_environments(environments, service.casefold(), name.casefold(), default)
    if len(matches) == 1:
        return _require_active(matches[0])
    if len(matches) > 1 or not requested_label:
        raise ParseError(
            "Could not determine the environment for this row. Choose a default environment, or add Service "
            "and Environment columns."
        )
    raise ParseError(
        f"Environment “{excerpt(requested_label)}” not found, or you do not have permission to register deployments "
        "in it."
    )


def _match_environments(
    environments: Sequence[Environment], service: str, name: str, default: Environment | None
) -> list[Environment]:
    """Return the environments that match an import row's service and environment name, preferring active ones."""

    def matches_service(environment: Environment) -> bool:
        if service:
            return service in environment.service.known_slugs or service == environment.service.name.casefold()
        # The row names no service, so use that of the import's default environment, or else accept any.
        return default is None or environment.service_id == default.service_id

    def matches_name(environment: Environment) -> bool:
        if name:  # a current name, a former name or a kind, such as "staging"
            return name in environment.known_names or name == environment.kind
        return environment.is_production

    matches = [candidate for candidate in environments if matches_service(candidate) and matches_name(candidate)]
    if service:
        # An environment named "staging" wins over one whose kind is "staging", even if the former is archived.
        name_matches = [environment for environment in matches if name in environment.known_names]
        matches = name_matches or matches
    active_matches = [environment for environment in matches if not environment.archived_at]
    return active_matches or matches


def _require_active(environment: Environment) -> Environment:
    if environment.archived_at:
        raise ParseError(format_archived_reason(environment))
    return environment


def _build_option_fields(person: Person) -> dict[str, forms.Field]:
    environment_field = PickerField(label="Default environment", required=False, empty="None", by_value=True)
    environment_field.picker = get_picker("environments", person, REGISTER_DEPLOYMENTS)
    return {"environment": environment_field}


DEPLOYMENT_IMPORT = Importer(
    slug="deployments",
    singular="deployment",
    plural="deployments",
    intro="Import past deployments from repository tags, a hosting provider's export or a spreadsheet.",
    list_title="Services",
    list_url_name="releases:services",
    columns=COLUMNS,
    may=lambda by: may_in_any_scope(by, REGISTER_DEPLOYMENTS),
    build_row_parser=build_row_validator,
    save_rows=import_deployments,
    export_rows=export_deployments,
    max_rows=500,
    batch_size=20,
    sort_key=lambda fields: fields["deployed_at"],
    get_option_fields=_build_option_fields,
    has_dates=True,
)
