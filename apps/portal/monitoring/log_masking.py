"""Masks secrets in logged URLs: a URL such as the setup link is itself a credential."""

import logging
import re

URL_SECRET_RE = re.compile(r"[^/\s]{37,}")  # signatures and keys are longer than a UUID (36)


class UrlSecretFilter(logging.Filter):
    """Masks URL secrets in request log records, identified by the `request` attribute that Django sets."""

    def filter(self, record: logging.LogRecord) -> bool:
        """Mask secret tokens in the URLs that Django's request log records have as arguments. Never drops a record."""
        if hasattr(record, "request") and isinstance(record.args, tuple):
            record.args = tuple(URL_SECRET_RE.sub("…", arg) if isinstance(arg, str) else arg for arg in record.args)
        return True
