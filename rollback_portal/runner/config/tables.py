"""Typed access to one table of the configuration file. Every error names the table and the key."""

from __future__ import annotations

import os
import re
from collections.abc import Collection, Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import TypeGuard

from rollback_portal.runner.protocol import MAX_JOB_SECONDS
from rollback_portal.runner.targets.base import ConfigurationError

BASE_ENVIRONMENT = {"PATH": "/usr/local/bin:/usr/bin:/bin", "LANG": "C.UTF-8"}
ENVIRONMENT_KEYS = ("set", "environment", "secret_files")


@dataclass(frozen=True)
class ProcessEnvironment:
    """All variables of a target's processes, which inherit nothing else, and the values among them that are secret."""

    variables: Mapping[str, str]
    secrets: tuple[str, ...]


def _is_text(value: object) -> TypeGuard[str]:
    """Return True for a string without null characters, which a path or a process argument cannot contain."""
    return isinstance(value, str) and "\0" not in value


class Table:
    """A TOML table with a fixed set of keys. All methods raise ConfigurationError."""

    def __init__(self, label: str, values: object, keys: Collection[str]) -> None:
        if not isinstance(values, Mapping):
            raise ConfigurationError(f"[{label}] must be a table.")
        self.label = label
        self.values = values
        unknown_keys = sorted(key for key in values if key not in keys)
        if unknown_keys:
            unknown_names = ", ".join(unknown_keys)
            known_names = ", ".join(sorted(keys))
            raise ConfigurationError(f"[{label}] has unknown keys: {unknown_names}. Known keys: {known_names}.")

    def build_error(self, key: str, expected: str) -> ConfigurationError:
        """Return the error for a missing or invalid value. It never quotes the value, which may be a secret."""
        return ConfigurationError(f"“{key}” in [{self.label}] must be {expected}.")

    def get_text(self, key: str, default: str | None = None) -> str:
        """Return a string. Without a default, the key is required."""
        value = self.values.get(key, default)
        if not _is_text(value):
            raise self.build_error(key, "a string")
        return value

    def get_path(self, key: str, default: str | None = None) -> str:
        """Return an absolute path. Without a default, the key is required."""
        value = self.values.get(key, default)
        if not _is_text(value) or not os.path.isabs(value):
            raise self.build_error(key, "an absolute path")
        return value

    def get_pattern(self, key: str, default: str) -> re.Pattern[str]:
        """Return a regular expression."""
        try:
            return re.compile(self.get_text(key, default))
        except re.error as error:
            raise self.build_error(key, f"a regular expression ({error})") from None

    def get_list(self, key: str) -> tuple[str, ...]:
        """Return a list of non-empty strings, empty by default."""
        value = self.values.get(key, [])
        if not isinstance(value, list) or not all(_is_text(entry) and entry != "" for entry in value):
            raise self.build_error(key, "a list of non-empty strings")
        return tuple(value)

    def get_argv(self, key: str) -> tuple[str, ...]:
        """Return a required command line."""
        argv = self.get_list(key)
        if not argv or not os.path.isabs(argv[0]):
            raise self.build_error(key, "a list of strings that starts with the absolute path of an executable")
        return argv

    def get_mapping(self, key: str) -> dict[str, str]:
        """Return a table of strings, empty by default."""
        value = self.values.get(key, {})
        if not isinstance(value, Mapping) or not all(isinstance(item, str) for item in value.values()):
            raise self.build_error(key, "a table of strings")
        return dict(value)

    def get_boolean(self, key: str, default: bool) -> bool:
        value = self.values.get(key, default)
        if not isinstance(value, bool):
            raise self.build_error(key, "true or false")
        return value

    def get_seconds(self, key: str, default: float) -> float:
        """Return a time limit."""
        value = self.values.get(key, default)
        is_number = isinstance(value, int | float) and not isinstance(value, bool)
        if not is_number or not 0 < value <= MAX_JOB_SECONDS:
            raise self.build_error(key, f"a number of seconds above 0 and up to {MAX_JOB_SECONDS:g}")
        return float(value)

    def get_environment(self) -> ProcessEnvironment:
        """Build the environment variables for a process.

        `set` has plain values. The others are secrets: `environment` names variables to copy from the runner's own
        environment, and `secret_files` maps variables to the files that hold their values.
        """
        secrets = {name: self._read_variable(name) for name in self.get_list("environment")}
        for name, path in self.get_mapping("secret_files").items():
            secrets[name] = self._read_secret_file(path)
        variables = {**BASE_ENVIRONMENT, **self.get_mapping("set"), **secrets}
        return ProcessEnvironment(variables, tuple(secrets.values()))

    def _read_variable(self, name: str) -> str:
        if name not in os.environ:
            raise ConfigurationError(f"[{self.label}] needs {name}, which is not set in the runner's environment.")
        return os.environ[name]

    def _read_secret_file(self, path: str) -> str:
        try:
            return Path(path).read_text(encoding="utf-8").rstrip("\r\n")
        except OSError as error:
            raise ConfigurationError(f"Could not read {path} for [{self.label}] ({error.strerror}).") from None
        except ValueError:
            raise ConfigurationError(f"Could not read {path} for [{self.label}] (not UTF-8 text).") from None
