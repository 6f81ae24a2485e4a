"""The fields that describe a deployment's configuration. Values of variables are never stored."""

from __future__ import annotations

from collections.abc import Sequence

from django.db import models

MAX_NAMED_VARIABLES = 10


class DeploymentConfigurationFields(models.Model):
    """The configuration that a deployment ran with, and how it differs from the previous one.

    `variables` has the hosting provider's report: {"at", "key", "seen": [{"name", "fingerprint", "changed_at"}]}, or
    "problem" instead of "seen". It is null until the provider has reported them.
    """

    configuration = models.CharField(max_length=200, blank=True, default="", db_default="")  # opaque; "" if unknown
    env_changes = models.JSONField(default=list)  # names, or objects with a "name"
    variables = models.JSONField(null=True)
    # It changed the configuration of the build that was live, and not the build.
    is_configuration_change = models.BooleanField(default=False, db_default=False)
    # That build had run well before the change, so evidence against this deployment is not evidence against the build.
    has_proven_build = models.BooleanField(default=False, db_default=False)

    class Meta:
        abstract = True

    @property
    def changed_variables(self) -> list[str]:
        """The names in `env_changes`."""
        return [change if isinstance(change, str) else change["name"] for change in self.env_changes]

    @property
    def configuration_note(self) -> str:
        """What tells it from other deployments of its version, such as "configuration change (API_URL)", or ""."""
        if not self.is_configuration_change:
            return ""
        names = format_variables(self.changed_variables)
        return f"configuration change ({names})" if names else "configuration change"


def format_variables(names: Sequence[str]) -> str:
    """Return the first names as a comma-separated list, and count the rest."""
    listed = ", ".join(names[:MAX_NAMED_VARIABLES])
    return listed if len(names) <= MAX_NAMED_VARIABLES else f"{listed} and {len(names) - MAX_NAMED_VARIABLES} more"
