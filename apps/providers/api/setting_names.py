"""Translates setting names between the API, which uses `Field.alias`, and storage, which uses `Field.name`."""

from collections.abc import Iterator, Mapping
from contextlib import contextmanager

from apps.core.exceptions import InvalidInputError
from apps.providers import registry


def to_api_names(provider_slug: str, settings: Mapping[str, object]) -> dict[str, object]:
    aliases = _get_aliases(provider_slug)
    return {aliases.get(name, name): value for name, value in settings.items()}


def to_stored_names(provider_slug: str, settings: Mapping[str, object]) -> dict[str, object]:
    """Raises InvalidInputError if a setting that has an alias is given under its stored name."""
    aliases = _get_aliases(provider_slug)
    for name, alias in aliases.items():
        if name in settings:
            raise InvalidInputError(f"Unknown setting “{name}”. Use “{alias}”.", field=f"settings.{name}")
    stored_names = {alias: name for name, alias in aliases.items()}
    return {stored_names.get(name, name): value for name, value in settings.items()}


@contextmanager
def translate_error_fields(provider_slug: str) -> Iterator[None]:
    """Make a validation error name the invalid setting as the API does."""
    try:
        yield
    except InvalidInputError as error:
        for name, alias in _get_aliases(provider_slug).items():
            if error.extra.get("field") == f"settings.{name}":
                error.extra = {**error.extra, "field": f"settings.{alias}"}
        raise


def _get_aliases(provider_slug: str) -> dict[str, str]:
    """Return the aliases by stored name. A provider that is not installed has none."""
    try:
        fields = registry.get_provider(provider_slug).settings
    except registry.UnknownProviderError:
        return {}
    return {field.name: field.alias for field in fields if field.alias}
