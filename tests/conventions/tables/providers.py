"""The tables in each adapter's README, and the list of providers by role."""

from __future__ import annotations

import re
from collections import defaultdict
from collections.abc import Sequence
from dataclasses import replace
from functools import partial
from operator import attrgetter

from apps.providers.registry import BUILT_IN_PROVIDERS, get_provider
from apps.providers.role_labels import ROLE_LABELS
from rollback_portal.sdk import Action, Check, Field, Parameter, Provider
from rollback_portal.sdk.webhook_signatures import WEBHOOK_SECRET
from tests.conventions.tables.markdown import GeneratedTable, format_code_list, format_table

INDEX = "docs/reference/providers.md"
LEGEND = f"[How to read these tables](../../../{INDEX}#how-to-read-a-providers-tables)."
PARAMETER_TYPES = {"yes_no": "boolean", "json": "JSON"}
CODE_SPAN_RE = re.compile(r"(`[^`]*`)")


def get_readme_path(slug: str) -> str:
    return f"rollback_portal/adapters/{slug}/README.md"


def escape(text: str) -> str:
    """Escape what Markdown would read as HTML or emphasis, except in code spans."""
    parts = CODE_SPAN_RE.split(text)
    return "".join(part if part.startswith("`") else part.replace("<", "&lt;").replace("*", r"\*") for part in parts)


def join_sentences(*sentences: str) -> str:
    present = filter(None, sentences)
    return " ".join(escape(text if text.endswith((".", "…")) else f"{text}.") for text in present)


def describe_connection(provider: Provider) -> str:
    """Return the slug, the roles and whether a connection can use a runner."""
    if provider.requires_runner:
        runner = "required"
    elif provider.runner_kind:
        runner = "optional"
    else:
        runner = "not supported"
    return f"Slug: `{provider.slug}`. Roles: {format_code_list(provider.roles)}. Runner: {runner}."


def build_base_url_row(provider: Provider) -> tuple[str, ...]:
    if provider.address_required and provider.default_base_url:
        return ("`base_url`", "Base URL", "no", f"Defaults to `{provider.default_base_url}`.")
    example = f"Example: `{provider.address_example}`." if provider.address_example else "See [Setup](#setup)."
    return ("`base_url`", "Base URL", "yes" if provider.address_required else "no", example)


def build_field_row(field: Field) -> tuple[str, ...]:
    """Return the row of a setting or credential. Its permissions are left to the README's setup steps."""
    if field.required:
        required = "without a runner" if field.local_only else "yes"
    else:
        required = "for webhooks" if field.name == WEBHOOK_SECRET.name else "no"
    description = join_sentences(
        field.help,
        f"One of {format_code_list(field.choices)}" if field.choices else "",
        f"Example: `{field.placeholder}`" if field.placeholder and not field.choices else "",
        f"Source: {field.source}" if field.source else "",
    )
    return (f"`{field.alias or field.name}`", field.label, required, description)


def build_field_tables(provider: Provider) -> list[str]:
    settings = [build_base_url_row(provider)] if provider.address_schemes else []
    settings += map(build_field_row, provider.settings)
    credentials = [build_field_row(field) for field in provider.credentials]
    return [
        format_table((heading, "Label", "Required", "Description"), rows)
        for heading, rows in (("Setting", settings), ("Credential", credentials))
        if rows
    ]


def format_signature(declaration: Action | Check) -> str:
    names = (parameter.name if parameter.required else f"{parameter.name}?" for parameter in declaration.parameters)
    return f"`{declaration.name}({', '.join(names)})`"


def describe_roles(declaration: Action | Check) -> str:
    return f"Role: {format_code_list(declaration.roles)}" if declaration.roles else ""


def describe_undo(action: Action) -> str:
    if action.inverse:
        return f"Automatic, with `{action.inverse}`."
    return escape(action.undo)


def build_action_row(action: Action) -> tuple[str, ...]:
    description = join_sentences(
        action.title,
        describe_roles(action),
        "" if action.interruptible else "Cannot be interrupted",
        f"Data loss: {action.lost}" if action.lost else "",
    )
    return (format_signature(action), description, action.risk, action.idempotency_class, describe_undo(action))


def build_check_row(check: Check) -> tuple[str, ...]:
    description = join_sentences(
        check.title,
        describe_roles(check),
        f"Metric in {check.unit}" if check.is_metric else "",
        f"Minimum window: {check.resolution_seconds / 60:g} min" if check.resolution_seconds else "",
        "Row count check" if check.counts else "",
    )
    return (format_signature(check), description)


def build_parameter_row(parameter: Parameter, used_by: Sequence[str]) -> tuple[str, ...]:
    choices = f"One of {format_code_list(parameter.choices)}" if parameter.choices else ""
    kind = PARAMETER_TYPES.get(parameter.kind, parameter.kind)
    description = join_sentences(parameter.help, choices)
    return (f"`{parameter.name}`", parameter.title, format_code_list(used_by), kind, description)


def build_parameters_table(declarations: Sequence[Action | Check]) -> str:
    """Return one row per parameter, shared by the actions and checks that declare it in the same way."""
    users: dict[Parameter, list[str]] = defaultdict(list)
    for declaration in declarations:
        for parameter in declaration.parameters:
            users[replace(parameter, required=True)].append(declaration.name)  # the signatures show what is optional
    rows = [build_parameter_row(parameter, users[parameter]) for parameter in sorted(users, key=attrgetter("name"))]
    return format_table(("Parameter", "Label", "Used by", "Type", "Description"), rows)


def build_declarations(slug: str) -> str:
    provider = get_provider(slug)
    declarations: list[Action | Check] = [*provider.actions, *provider.checks]
    blocks = ["## Settings and credentials", describe_connection(provider), *build_field_tables(provider)]
    blocks += ["## Actions and checks", LEGEND if declarations else "There are none."]
    if provider.actions:
        headers = ("Action", "Description", "Risk", "Class", "Undo")
        blocks.append(format_table(headers, map(build_action_row, provider.actions)))
    if provider.checks:
        blocks.append(format_table(("Check", "Description"), map(build_check_row, provider.checks)))
    if any(declaration.parameters for declaration in declarations):
        blocks.append(build_parameters_table(declarations))
    return "\n\n".join(blocks)


def list_built_in_providers() -> list[Provider]:
    return sorted(map(get_provider, BUILT_IN_PROVIDERS), key=lambda provider: provider.name.casefold())


def format_link(provider: Provider) -> str:
    return f"[{provider.name}](../../{get_readme_path(provider.slug)})"


def build_roles_table() -> str:
    providers = list_built_in_providers()
    rows = [
        (f"`{role}`", label, ", ".join(format_link(provider) for provider in providers if role in provider.roles))
        for role, label in ROLE_LABELS.items()
    ]
    return format_table(("Role", "Label", "Providers"), rows)


TABLES = (
    GeneratedTable(INDEX, "roles", build_roles_table),
    *(
        GeneratedTable(get_readme_path(slug), "declarations", partial(build_declarations, slug))
        for slug in BUILT_IN_PROVIDERS
    ),
)
