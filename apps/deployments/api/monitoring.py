"""An environment's monitoring settings in requests and responses."""

from __future__ import annotations

from typing import Annotated, Self

from pydantic import BeforeValidator, Field

from apps.deployments.models import (
    MAX_INTERVAL_SECONDS,
    MAX_PATH_LENGTH,
    MAX_PATHS,
    MAX_REQUIRED_TEXT_LENGTH,
    MAX_WARM_UP_SECONDS,
    MIN_INTERVAL_SECONDS,
    Environment,
    MonitoredPath,
    MonitoringChange,
)
from apps.web import rest_api

PATHS_DESCRIPTION = (
    f"At most {MAX_PATHS} paths under the public URL, of {MAX_PATH_LENGTH} characters each. If empty, the version "
    "endpoint is requested, or else the home page, and verification learns a few more pages."
)
TEXT_DESCRIPTION = "The text that a response must contain, by path."
WARM_UP_DESCRIPTION = "How long a new release may take to start before it is judged."
STATIC_DESCRIPTION = "Whether the site consists of static files, so that responses from a cache count."
CONTINUOUS_DESCRIPTION = (
    "Set it to false if the site or its database scales to zero. Synthetic checks then run only around releases and "
    "incidents, so they page no one about an outage in between. It is true in a new environment unless specified."
)
OUTAGES_DESCRIPTION = "Whether a sustained outage notifies people. Applies to production with continuous checks."


class MonitoringPathChange(rest_api.Body):
    """A monitored path with its required text."""

    path: str
    contains: str | None = Field(
        None, description=f"At most {MAX_REQUIRED_TEXT_LENGTH} characters. Null or an empty string removes it."
    )

    def to_entry(self) -> str | MonitoredPath:
        return MonitoredPath(self.path, self.contains or "") if "contains" in self.model_fields_set else self.path


# Not a union, whose validation errors would name its members instead of the field.
PathInput = Annotated[
    MonitoringPathChange,
    BeforeValidator(
        lambda value: {"path": value} if isinstance(value, str) else value,
        json_schema_input_type=str | MonitoringPathChange,
    ),
]


class MonitoringSettingsChange(rest_api.Body):
    """What the portal requests, how often, and how many failures are acceptable. Omitted fields are unchanged."""

    paths: list[PathInput] | None = Field(
        None, description=f"{PATHS_DESCRIPTION} A path that is given as a string keeps its required text."
    )
    required_text: dict[str, str] | None = Field(
        None, description=f"{TEXT_DESCRIPTION} Replaces all of it, except where `paths` has `contains`."
    )
    interval_seconds: float | None = Field(None, strict=True, ge=MIN_INTERVAL_SECONDS, le=MAX_INTERVAL_SECONDS)
    error_threshold_percent: float | None = Field(None, strict=True, ge=0, le=100)
    warm_up_seconds: int | None = Field(
        None, strict=True, ge=0, le=MAX_WARM_UP_SECONDS, description=WARM_UP_DESCRIPTION
    )
    static: bool | None = Field(None, description=STATIC_DESCRIPTION)
    continuous: bool | None = Field(None, description=CONTINUOUS_DESCRIPTION)
    notifies_outages: bool | None = Field(None, description=OUTAGES_DESCRIPTION)
    headers: dict[str, str] | None = Field(
        None,
        repr=False,
        description="Secret headers by name, sent only to the public URL's origin. A key such as "
        "`/api Authorization` limits one to that path and those below it. "
        "Write-only. Replaces all of them; `{}` removes them.",
    )

    def to_change(self) -> MonitoringChange:
        return MonitoringChange(
            paths=None if self.paths is None else [path.to_entry() for path in self.paths],
            required_text=self.required_text,
            interval_seconds=self.interval_seconds,
            error_threshold_percent=self.error_threshold_percent,
            warm_up_seconds=self.warm_up_seconds,
            is_static=self.static,
            is_continuous=self.continuous,
            notifies_outages=self.notifies_outages,
            headers=self.headers,
        )


class MonitoringSettings(rest_api.ResponseSchema):
    """What the portal requests, how often, and how many failures are acceptable."""

    paths: list[str] = Field(description=PATHS_DESCRIPTION)
    required_text: dict[str, str] = Field(description=TEXT_DESCRIPTION)
    interval_seconds: float
    error_threshold_percent: float
    warm_up_seconds: int = Field(description=WARM_UP_DESCRIPTION)
    static: bool = Field(description=STATIC_DESCRIPTION)
    continuous: bool = Field(description=CONTINUOUS_DESCRIPTION)
    notifies_outages: bool = Field(description=OUTAGES_DESCRIPTION)
    header_names: list[str] = Field(description="The keys of the secret headers: a name, or a path and a name.")

    @classmethod
    def from_model(cls, environment: Environment) -> Self:
        monitoring = environment.monitoring
        return cls.from_row(
            monitoring,
            paths=list(monitoring.paths),
            static=monitoring.is_static,
            continuous=monitoring.is_continuous,
            notifies_outages=environment.notifies_outages,
            header_names=list(monitoring.header_names),
        )
