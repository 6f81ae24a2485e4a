"""Serves the command-line client and the runner as zipapps: single files that run without being installed.

Both are public, because they contain only our code and nothing about this installation.
"""

from __future__ import annotations

import functools
import io
import zipfile

from django.contrib.auth.decorators import login_not_required
from django.http import HttpRequest, HttpResponse
from django.views.decorators.http import require_safe

from rollback_portal.distribution import PACKAGE

SHARED_MODULES = ("__init__.py", "console.py", "distribution.py", "stored_json.py", "text.py")
SHEBANG = b"#!/usr/bin/env python3\n"


@login_not_required
@require_safe
def download(request: HttpRequest) -> HttpResponse:
    """Serve the client."""
    return _build_response("client", "rollback-portal.pyz")


@login_not_required
@require_safe
def download_runner(request: HttpRequest) -> HttpResponse:
    """Serve the runner."""
    return _build_response("runner", "runner.pyz")


def _build_response(subpackage: str, filename: str) -> HttpResponse:
    response = HttpResponse(build_archive(subpackage), content_type="application/zip")
    response["Content-Disposition"] = f'attachment; filename="{filename}"'
    return response


@functools.cache
def build_archive(subpackage: str) -> bytes:
    """Return the zipapp of `client` or `runner`. The bytes are identical for the same version."""
    buffer = io.BytesIO()
    buffer.write(SHEBANG)
    source_dir = PACKAGE / subpackage
    paths = [PACKAGE / name for name in SHARED_MODULES]
    paths.extend(source_dir.rglob("*.py"))
    with zipfile.ZipFile(buffer, "w") as zip_file:
        # A bare ZipInfo has a fixed timestamp, which keeps the archive reproducible.
        entry_point = source_dir / "__main__.py"
        zip_file.writestr(zipfile.ZipInfo("__main__.py"), entry_point.read_bytes())
        for path in sorted(paths):
            member_name = path.relative_to(PACKAGE.parent).as_posix()
            zip_file.writestr(zipfile.ZipInfo(member_name), path.read_bytes())
    return buffer.getvalue()
