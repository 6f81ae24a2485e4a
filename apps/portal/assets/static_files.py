"""Serves static files under a content-based version prefix, so browsers can cache them indefinitely.

`/static/VERSION/css/base.css` serves `/static/css/base.css`. The version is a path segment, so relative URLs in
stylesheets inherit it and no file needs rewriting at build or start time.
"""

from __future__ import annotations

import hashlib
import os
import re
import time
from collections.abc import Iterable
from functools import cache
from pathlib import Path
from typing import NamedTuple

from django.conf import settings
from django.contrib.staticfiles import finders
from django.http import HttpRequest, HttpResponse
from django.http.response import HttpResponseBase
from whitenoise.middleware import WhiteNoiseMiddleware
from whitenoise.storage import CompressedStaticFilesStorage

from apps.core.base_path import without_base_path
from apps.portal.assets.bundles import BUNDLES

STATIC_PREFIX = "/static/"  # STATIC_URL without the base path
VERSIONED_URL_RE = re.compile(rf"^{STATIC_PREFIX}([0-9a-f]{{12}})/")
# Third-party pages and installed apps store these URLs, so they must never change.
UNVERSIONED_PREFIXES = ("embed/", "manifest.webmanifest")
PROCESS_STARTED_AT = time.time()


@cache
def get_version() -> str:
    """Return a hash of all static files, which is the same in every process of a release."""
    # Hash the bundles too, so that reordering their parts changes the version.
    bundle_text = "".join(bundle.text for bundle in BUNDLES.values())
    digest = hashlib.sha256(bundle_text.encode())
    storage_by_name = {}
    for finder in finders.get_finders():
        for name, storage in finder.list(ignore_patterns=None):
            storage_by_name[name] = storage
    for name, storage in sorted(storage_by_name.items()):
        with storage.open(name) as file:
            file_hash = hashlib.sha256(file.read()).hexdigest()
        digest.update(f"{name}\0{file_hash}\0".encode())
    return digest.hexdigest()[:12]


class VersionedPath(NamedTuple):
    version: str
    path: str


def split_version(path: str) -> VersionedPath:
    """Return a path's version, or an empty string, and the path without the version."""
    match = VERSIONED_URL_RE.match(path)
    if not match:
        return VersionedPath(version="", path=path)
    file_name = path[match.end() :]
    return VersionedPath(version=match[1], path=STATIC_PREFIX + file_name)


class VersionedStorage(CompressedStaticFilesStorage):
    """Adds the version to the URLs that `{% static %}` generates."""

    def url(self, name: str | None) -> str:
        """Return the versioned URL, or the plain one with DEBUG and for UNVERSIONED_PREFIXES."""
        plain_url: str = super().url(name)
        if settings.DEBUG or (name or "").startswith(UNVERSIONED_PREFIXES):
            return plain_url
        return plain_url.replace(settings.STATIC_URL, f"{settings.STATIC_URL}{get_version()}/", 1)


class StaticFilesMiddleware(WhiteNoiseMiddleware):
    """Serves static files and bundles at both their versioned and their plain URLs."""

    def __call__(self, request: HttpRequest) -> HttpResponseBase:
        """Serve a static file, or pass the request on.

        Static URLs contain a version hash. During an upgrade, the requested version may differ from the files on disk.
        The current file is then served with `no-store`, so that it is never cached under the wrong version.
        """
        requested_version, path = split_version(without_base_path(request.path_info))
        response: HttpResponseBase
        bundle = BUNDLES.get(path)
        if bundle and request.method in {"GET", "HEAD"}:
            response = HttpResponse(bundle.text, bundle.content_type)
            response["Cache-Control"] = self._get_cache_control(requested_version, bundle.paths)
            return response

        static_file = self.find_file(path) if self.autorefresh else self.files.get(path)
        if static_file:
            response = self.serve(static_file, request)
            if requested_version:
                _encoding, file_path, _headers = static_file.alternatives[0]  # WhiteNoise has one per encoding
                response["Cache-Control"] = self._get_cache_control(requested_version, [file_path])
        else:
            response = self.get_response(request)
        return response

    def _get_cache_control(self, requested_version: str, paths: Iterable[str | Path]) -> str:
        """Return `immutable` if these files belong to the requested version, otherwise `no-store`."""
        if requested_version != get_version():
            return "no-store"
        has_changed_since_start = any(os.stat(path).st_mtime > PROCESS_STARTED_AT for path in paths)
        if has_changed_since_start:
            return "no-store"
        return f"max-age={self.FOREVER}, public, immutable"
