"""Fill in connection input from a pasted client configuration file, such as a kubeconfig. The file is never stored."""

from __future__ import annotations

from apps.core.exceptions import InvalidInputError
from rollback_portal.sdk.capabilities.config_files import ConfigFileError, SetupGuide, SupportsConfigFile
from rollback_portal.sdk.contract import ConnectionConfig, Provider


def import_config_file(provider: Provider, entered: ConnectionConfig) -> ConnectionConfig:
    """Expand a configuration file pasted as a credential, such as a kubeconfig, into the values that it contains.

    The result still needs validation. Raises InvalidInputError.
    """
    if not isinstance(provider, SupportsConfigFile):
        return entered
    try:
        return provider.import_config_file(entered)
    except ConfigFileError as error:
        raise InvalidInputError(
            str(error), code="invalid_config_file", field=f"credentials.{error.credential}"
        ) from None


def get_setup_guide(provider: Provider) -> SetupGuide | None:
    """Return the provider's instructions for creating credentials, or None."""
    return provider.get_setup_guide() if isinstance(provider, SupportsConfigFile) else None
