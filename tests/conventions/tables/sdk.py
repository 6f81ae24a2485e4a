"""The example plugin and the SDK's tables in the guide for provider authors."""

from __future__ import annotations

import inspect
from collections.abc import Iterator
from functools import partial

from rollback_portal import sdk
from rollback_portal.sdk.shared.trackers import SupportsIssueTracking
from tests.conventions.sources import ROOT
from tests.conventions.tables.markdown import GeneratedTable, format_table

GUIDE = "docs/architecture/writing-a-provider.md"
EXAMPLE = ROOT / "docs/examples/acme-provider"


def build_example_listing(name: str, language: str) -> str:
    return f"```{language}\n{(EXAMPLE / name).read_text()}```"


def iter_method_rows(protocol: type) -> Iterator[tuple[str, str, str]]:
    for name, method in vars(protocol).items():
        if inspect.isfunction(method) and not name.startswith("_"):
            _self, *parameters = inspect.signature(method).parameters
            contract = " ".join((method.__doc__ or "").split())
            yield (f"`{protocol.__name__}`", f"`{name}({', '.join(parameters)})`", contract)


def build_capabilities_table() -> str:
    protocols = [value for name, value in vars(sdk).items() if name.startswith("Supports")]
    protocols.append(SupportsIssueTracking)
    protocols.sort(key=lambda protocol: protocol.__name__)
    rows = [row for protocol in protocols for row in iter_method_rows(protocol)]
    return format_table(("Protocol", "Method", "Contract"), rows)


TABLES = (
    GeneratedTable(GUIDE, "example-project", partial(build_example_listing, "pyproject.toml", "toml")),
    GeneratedTable(GUIDE, "example-adapter", partial(build_example_listing, "acme_provider.py", "python")),
    GeneratedTable(GUIDE, "capabilities", build_capabilities_table),
)
