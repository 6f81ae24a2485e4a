"""Serves the command-line client as a zipapp, which a CI pipeline can download and run without installing."""

from __future__ import annotations

import functools
import io
import zipfile

from django.contrib.auth.decorators import login_not_required
from django.http import HttpRequest, HttpResponse
from django.views.decorators.http import require_safe

from rollback_portal.distribution import PACKAGE

INCLUDED_PATTERNS = ("__init__.py", "distribution.py", "client/*.py")


@login_not_required
@require_safe
def download(request: HttpRequest) -> HttpResponse:
    """Serve the zipapp. Public, because it contains only our code and nothing about this installation."""
    response = HttpResponse(build_archive(), content_type="application/zip")
    response["Content-Disposition"] = 'attachment; filename="rollback-portal.pyz"'
    return response


@functools.cache
def build_archive() -> bytes:
    """Return the zipapp. The bytes are identical for the same version."""
    buffer = io.BytesIO()
    with zipfile.ZipFile(buffer, "w", zipfile.ZIP_DEFLATED) as zip_file:
        zip_file.writestr(zipfile.ZipInfo("__main__.py"), (PACKAGE / "client" / "__main__.py").read_bytes())
        for path in sorted(path for pattern in INCLUDED_PATTERNS for path in PACKAGE.glob(pattern)):
            zip_file.writestr(zipfile.ZipInfo(path.relative_to(PACKAGE.parent).as_posix()), path.read_bytes())
    return buffer.getvalue()
