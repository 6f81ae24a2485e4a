"""Strips indentation from HTML templates, because streams would resend it to every viewer."""

import re

from django.template import Origin
from django.template.loaders import filesystem

INDENTATION_RE = re.compile(r"\n[ \t]+")


class Loader(filesystem.Loader):
    """A filesystem loader that removes indentation from HTML templates but keeps line breaks."""

    def get_contents(self, origin: Origin) -> str:
        """Return the template source. Non-HTML templates are unchanged."""
        source: str = super().get_contents(origin)
        return INDENTATION_RE.sub("\n", source) if str(origin.name).endswith(".html") else source
