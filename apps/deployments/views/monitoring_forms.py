"""The monitoring fields, which the environment form, set-up and Test now share."""

from __future__ import annotations

import re
from functools import cached_property
from typing import Any

from django import forms
from django.http import QueryDict

from apps.deployments.models import (
    MAX_INTERVAL_SECONDS,
    MAX_PATHS,
    MAX_WARM_UP_SECONDS,
    MIN_INTERVAL_SECONDS,
    Environment,
    MonitoredPath,
    Monitoring,
    MonitoringChange,
)
from apps.providers.models import Connection
from apps.providers.registry import get_provider
from apps.providers.views import SecretTextarea

TEXT_SEPARATOR_RE = re.compile(r"(?:^|\s)contains(?::?\s|$)", re.IGNORECASE)
HEADER_LINE_RE = re.compile(r"\s*+((?:/\S*+\s++)?[^:]*+):(.*)")  # the path may contain a colon
QUOTED_TEXT_RE = re.compile(r'^“(.*)”|^"([^"]*)"')


class HeadersField(forms.CharField):
    """Secret headers, entered as one “Name: value” or “/path Name: value” per line and never rendered again."""

    widget = SecretTextarea({"rows": 2, "class": "mono", "autocomplete": "off", "spellcheck": "false"})

    def to_python(self, value: object) -> Any:
        lines = [HEADER_LINE_RE.match(line) for line in (super().to_python(value) or "").splitlines() if line.strip()]
        headers = {line[1].strip(): line[2] for line in lines if line}
        if len(headers) < len(lines):
            raise forms.ValidationError("Enter each header once, on its own line, as “Name: value”.")
        return headers


class ScaleToZeroField(forms.TypedChoiceField):
    """Asks whether a new environment scales to zero, with no default. Cleans to `Monitoring.is_continuous`."""

    def __init__(self) -> None:
        super().__init__(
            label="Does the site or its database scale to zero when idle?",
            choices=[
                (True, "No. Check it continuously. An outage of production pages responders at any time."),
                (
                    False,
                    "Yes. Let it sleep, and check it only around releases and incidents. An outage in between pages "
                    "no one, unless you add an alert rule.",
                ),
            ],
            coerce=lambda value: value == "True",
            empty_value=None,
            widget=forms.RadioSelect({"required": True}),
            help_text=f"Continuous checks send about {Monitoring().rounds_per_day:,} requests a day, which keeps it "
            "awake and can use up a free plan. You can change this later.",
            error_messages={"required": "Select whether the site or its database scales to zero."},
        )


class MonitoringForm(forms.Form):
    """Edits monitoring settings. A field that is omitted, or a number that is empty, keeps its setting."""

    monitoring_paths = forms.CharField(
        label="Paths",
        required=False,
        widget=forms.Textarea(
            {"rows": 3, "class": "mono", "placeholder": "/api/orders", "autocapitalize": "none", "spellcheck": "false"}
        ),
        help_text=f"Up to {MAX_PATHS}, one per line. Choose pages that run your code and use the database. If empty, "
        "the version endpoint or the home page is checked, and around releases a few linked pages. To require text, "
        "write: /cart contains “Your cart”.",
    )
    monitoring_warm_up_seconds = forms.IntegerField(
        label="Start-up time (seconds)",
        required=False,
        min_value=0,
        max_value=MAX_WARM_UP_SECONDS,
        help_text="How long the application takes to start. A new release is not judged before that.",
    )
    monitoring_continuous = forms.NullBooleanField(
        label="Run synthetic checks",
        widget=forms.Select(choices=[(True, "Continuously"), (False, "Only around releases and incidents")]),
    )
    monitoring_notifies_outages = forms.NullBooleanField(
        label="Outage notifications",
        widget=forms.Select(choices=[(True, "On"), (False, "Off")]),
        help_text="Pages responders when continuous checks of a production environment keep failing, whatever the "
        "cause. Changing this does not affect a pre-approval.",
    )
    monitoring_interval_seconds = forms.FloatField(
        label="Interval (seconds)", required=False, min_value=MIN_INTERVAL_SECONDS, max_value=MAX_INTERVAL_SECONDS
    )
    monitoring_error_threshold_percent = forms.FloatField(
        label="Error threshold (%)", required=False, min_value=0, max_value=100
    )
    monitoring_static = forms.NullBooleanField(
        label="Cached responses",
        widget=forms.Select(choices=[(False, "Do not count"), (True, "Count, because the site is static")]),
    )
    monitoring_headers = HeadersField(
        label="Secret headers",
        required=False,
        help_text="One “Name: value” per line. To send one only to a path and those below it, write: /api "
        "Authorization: Bearer TOKEN. Use a read-only test account. Values are stored encrypted.",
    )
    remove_headers = forms.BooleanField(label="Remove the saved headers", required=False)

    def __init__(
        self, environment: Environment | None, data: QueryDict | None = None, initial: dict[str, object] | None = None
    ) -> None:
        """`environment` is None if it has not been created yet."""
        self.environment = environment
        self.monitoring = environment.monitoring if environment else Monitoring()
        monitoring_initial = {
            "monitoring_paths": "\n".join(_format_path_line(path, self.monitoring) for path in self.monitoring.paths),
            "monitoring_warm_up_seconds": self.monitoring.warm_up_seconds,
            "monitoring_continuous": self.monitoring.is_continuous,
            "monitoring_notifies_outages": environment is None or environment.notifies_outages,
            "monitoring_interval_seconds": _format_number(self.monitoring.interval_seconds),
            "monitoring_error_threshold_percent": _format_number(self.monitoring.error_threshold_percent),
            "monitoring_static": self.monitoring.is_static,
        }
        super().__init__(data, initial=monitoring_initial | (initial or {}))
        requests_per_day = self.monitoring.rounds_per_day * self.monitoring.requests_per_path
        self.fields["monitoring_continuous"].help_text = (
            f"Continuous checks send about {requests_per_day:,} requests a day per path, which keeps a database that "
            "scales to zero awake. Between releases and incidents, the other option sends none, so triggers on "
            "synthetic checks cannot fire, outages go unreported and the status page shows the state as unknown."
        )

    @cached_property
    def scale_to_zero_database(self) -> Connection | None:
        """A database of the environment that its continuous checks could prevent from being suspended."""
        if self.environment is None or not self.monitoring.is_continuous:
            return None
        connections = Connection.objects.filter(uses__environment=self.environment).order_by("name")
        return next((row for row in connections if get_provider(row.provider).scales_to_zero), None)

    @property
    def shows_advanced_fields(self) -> bool:
        """Whether the fields that are normally collapsed need the user's attention."""
        names = ("interval_seconds", "error_threshold_percent", "static")
        return any(f"monitoring_{name}" in self.errors for name in names)

    @property
    def has_unsaved_headers(self) -> bool:
        """Whether headers were submitted. If the form is shown again, they must be entered again."""
        return bool(self.data.get("monitoring_headers", "").strip())

    def get_monitoring_change(self) -> MonitoringChange:
        values = self.cleaned_data
        paths = [_parse_path_line(line) for line in values["monitoring_paths"].splitlines()]
        return MonitoringChange(
            paths=paths if "monitoring_paths" in self.data else None,
            interval_seconds=values["monitoring_interval_seconds"],
            error_threshold_percent=values["monitoring_error_threshold_percent"],
            warm_up_seconds=values["monitoring_warm_up_seconds"],
            is_static=values["monitoring_static"],
            is_continuous=values["monitoring_continuous"],
            notifies_outages=values["monitoring_notifies_outages"],
            headers=values["monitoring_headers"] or ({} if values["remove_headers"] else None),
        )


def _format_path_line(path: str, monitoring: Monitoring) -> str:
    return f"{path} contains “{monitoring.required_text[path]}”" if path in monitoring.required_text else path


def _parse_path_line(line: str) -> MonitoredPath:
    """Parse a path, optionally followed by "contains" and text, which may be in quotes."""
    path, *rest = TEXT_SEPARATOR_RE.split(line, maxsplit=1)
    text = "".join(rest).strip()
    if quoted := QUOTED_TEXT_RE.fullmatch(text):
        text = quoted[1] or quoted[2] or ""
    return MonitoredPath(path, text)


def _format_number(value: float) -> str:
    """Drop a trailing ".0" but no other digit, so that saving the form again changes nothing."""
    return str(value).removesuffix(".0")
