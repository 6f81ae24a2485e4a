"""The status page logo: validation, storage and URL."""

from __future__ import annotations

import hashlib

from django.db import transaction
from django.urls import reverse
from django.utils import timezone

from apps.accounts.models import Organisation
from apps.accounts.permission_codes import ADMINISTER
from apps.accounts.permissions import Principal, may
from apps.core.exceptions import InvalidInputError
from apps.incidents.timeline import detect_file_type
from apps.status_pages import events
from apps.status_pages.models import StatusPage, StatusPageLogo
from apps.timeline.audit_log import record_event
from apps.web.rest_api import BodyTooLargeError

MAX_LOGO_KILOBYTES = 512
MAX_LOGO_BYTES = MAX_LOGO_KILOBYTES * 1024
MEDIA_TYPES = ("image/png", "image/jpeg", "image/webp")  # not SVG, which can contain scripts
PNG_TRAILER = b"IEND\xaeB`\x82"
JPEG_START_OF_SCAN, JPEG_END_OF_IMAGE = b"\xff\xda", b"\xff\xd9"


@transaction.atomic
def set_logo(organisation: Organisation, content: bytes, *, by: Principal) -> None:
    """Store or replace the logo. Raises ForbiddenError, InvalidInputError or BodyTooLargeError."""
    may(by, ADMINISTER).raise_if_denied()
    media_type = validate_logo(content)
    sha256 = hashlib.sha256(content).hexdigest()
    logo, _ = StatusPageLogo.objects.update_or_create(
        organisation=organisation, defaults={"content": content, "media_type": media_type, "sha256": sha256}
    )
    _invalidate_page(organisation)
    record_event(events.LOGO_CHANGED, logo, by=by, sha256=sha256)


@transaction.atomic
def remove_logo(organisation: Organisation, *, by: Principal) -> None:
    """Delete the logo. Idempotent. Raises ForbiddenError."""
    may(by, ADMINISTER).raise_if_denied()
    if logo := StatusPageLogo.objects.select_for_update().filter(organisation=organisation).first():
        _invalidate_page(organisation)
        record_event(events.LOGO_REMOVED, logo, by=by)
        logo.delete()


def validate_logo(content: bytes) -> str:
    """Return the media type, detected from the content alone. Raises InvalidInputError or BodyTooLargeError."""
    if len(content) > MAX_LOGO_BYTES:
        raise BodyTooLargeError(
            f"The logo is larger than {MAX_LOGO_KILOBYTES} KB. Nothing was changed. Choose a smaller image.",
            field="logo",
        )
    media_type = detect_file_type(content).media_type
    if media_type not in MEDIA_TYPES:
        raise InvalidInputError("The logo must be a PNG, JPEG or WebP image. Nothing was changed.", field="logo")
    if not _is_complete(content, media_type):
        raise InvalidInputError(
            "The image is damaged or incomplete. Nothing was changed. Export it again.", field="logo"
        )
    return media_type


def get_logo_path(organisation: Organisation) -> str | None:
    """Return the logo's path, which changes with its content, or None if there is no logo."""
    sha256 = StatusPageLogo.objects.filter(organisation=organisation).values_list("sha256", flat=True).first()
    return f"{reverse('status_pages:logo', args=[organisation.slug])}?v={sha256[:12]}" if sha256 else None


def _is_complete(content: bytes, media_type: str) -> bool:
    """Check the container's structure without decoding the image, to catch truncated and mislabelled files."""
    if media_type == "image/png":
        first_chunk_type = content[12:16]
        return first_chunk_type == b"IHDR" and b"IDAT" in content and PNG_TRAILER in content
    if media_type == "image/jpeg":
        scan_start = content.find(JPEG_START_OF_SCAN)
        image_end = content.rfind(JPEG_END_OF_IMAGE)
        return 0 < scan_start < image_end

    # WebP is a RIFF container, whose size field excludes the 8-byte header.
    declared_size = int.from_bytes(content[4:8], "little") + 8
    has_image_chunk = content[12:15] == b"VP8"
    return has_image_chunk and declared_size <= len(content)


def _invalidate_page(organisation: Organisation) -> None:
    """Change the status page's ETag."""
    StatusPage.objects.filter(organisation=organisation).update(changed_at=timezone.now())
