"""Parses the forms in which Lambda accepts a function: a name, a partial ARN or an ARN, each with a qualifier."""

from __future__ import annotations

import re
from dataclasses import dataclass

FUNCTION_RE = re.compile(
    r"(?:arn:(?P<partition>aws[a-z-]{0,10}):lambda:)?(?:(?P<region>[a-z]{2,4}(?:-[a-z]{2,12}){1,2}-[0-9]{1,2}):"
    r"(?=[0-9]{12}:))?(?:(?P<account>[0-9]{12}):function:)?"
    r"(?P<name>[A-Za-z0-9_.-]{1,64})(?::(?P<qualifier>\$LATEST|[A-Za-z0-9_-]{1,128}))?"
)


@dataclass(frozen=True)
class FunctionName:
    """A parsed function name. Parts that the text omits are empty. `qualifier` is an alias or a version."""

    partition: str
    region: str
    account: str
    name: str
    qualifier: str


def parse_function_name(text: str) -> FunctionName:
    """Parse a function's name or ARN. Raises ValueError."""
    match = FUNCTION_RE.fullmatch(text)
    if match and match["name"] not in (".", ".."):  # the name becomes a URL path segment
        is_incomplete_arn = match["partition"] and not match["region"]
        if not is_incomplete_arn:
            return FunctionName(**match.groupdict(default=""))
    raise ValueError("Enter the function's name, such as checkout, or its ARN.")


def validate_function_name(text: str) -> None:
    """Raise ValueError unless the text is a function's name or ARN."""
    parse_function_name(text)
