"""Normalises HTML so that assertions do not depend on template indentation."""

import re
from typing import Any


def compact_html(response: Any) -> str:
    """Return a response's HTML on one line, without whitespace between tags."""
    return re.sub(r">\s+<", "><", " ".join(response.content.decode().split()))
