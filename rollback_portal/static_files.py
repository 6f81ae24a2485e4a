"""Scripts, styles, fonts and icons: a page asks for them by the version of all of them, so browsers keep them for ever.

`/static/VERSION/css/base.css` is `/static/css/base.css`. The version is a folder, so that what a style sheet names
relative to itself has it too, and no file has to be written anew when the portal is built or started.
"""

from __future__ import annotations

import hashlib
import os
import re
import time
from collections.abc import Iterable
from functools import cache
from pathlib import Path

from django.conf import settings
from django.contrib.staticfiles import finders
from django.http import HttpRequest, HttpResponse
from django.http.response import HttpResponseBase
from whitenoise.middleware import WhiteNoiseMiddleware
from whitenoise.storage import CompressedStaticFilesStorage

from rollback_portal.bundles import BUNDLES

VERSIONED = re.compile(rf"^{re.escape(settings.STATIC_URL)}([0-9a-f]{{12}})/")
# Other people's pages and installed apps remember these, so their addresses never change.
KEPT = ("embed/", "manifest.webmanifest")
BEGAN = time.time()


@cache
def version() -> str:
    """Return what changes whenever a file does, and is the same in every process of one release."""
    digest = hashlib.sha256("".join(bundle.text for bundle in BUNDLES.values()).encode())  # their order counts
    found = {name: storage for finder in finders.get_finders() for name, storage in finder.list(None)}
    for name, storage in sorted(found.items()):
        with storage.open(name) as file:
            digest.update(f"{name}\0{hashlib.sha256(file.read()).hexdigest()}\0".encode())
    return digest.hexdigest()[:12]


def split(path: str) -> tuple[str, str]:
    """Return the version that an address has, or an empty text, and the address without it."""
    asked = VERSIONED.match(path)
    return (asked[1], settings.STATIC_URL + path[asked.end() :]) if asked else ("", path)


class Storage(CompressedStaticFilesStorage):
    """Knows the address of a file; `{% static %}` asks it."""

    def url(self, name: str | None) -> str:
        """Return the address with the version. While somebody works on the files (DEBUG) they have none."""
        plain: str = super().url(name)
        if settings.DEBUG or (name or "").startswith(KEPT):
            return plain
        return plain.replace(settings.STATIC_URL, f"{settings.STATIC_URL}{version()}/", 1)


class Middleware(WhiteNoiseMiddleware):
    """Answers with the files, under their plain addresses as well."""

    def __call__(self, request: HttpRequest) -> HttpResponseBase:
        """Answer with a file, or hand the request on.

        During an upgrade pages of one version ask processes of the other, and a checkout may change under the process
        that runs. They get the file that is there, and no browser keeps it as one of the version that was asked for.
        """
        asked, path = split(request.path_info)
        answer: HttpResponseBase
        if (bundle := BUNDLES.get(path)) and request.method in {"GET", "HEAD"}:
            answer = HttpResponse(bundle.text, bundle.content_type)
            answer["Cache-Control"] = self._kept(asked, bundle.paths)
        elif file := self.find_file(path) if self.autorefresh else self.files.get(path):
            answer = self.serve(file, request)
            if asked:
                answer["Cache-Control"] = self._kept(asked, [file.alternatives[0][1]])
        else:
            answer = self.get_response(request)
        return answer

    def _kept(self, asked: str, places: Iterable[str | Path]) -> str:
        """Say for how long a browser may keep these files as those of the version that it asked for."""
        is_it = asked == version() and all(os.stat(place).st_mtime <= BEGAN for place in places)
        return f"max-age={self.FOREVER}, public, immutable" if is_it else "no-store"
