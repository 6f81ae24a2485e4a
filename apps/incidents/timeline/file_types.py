"""Detects an upload's media type from its content. No I/O.

Accepted files are only served as downloads, never rendered inline. Files that could execute when opened are rejected:
executables, pages with scripts, and office files with macros.
"""

from __future__ import annotations

from dataclasses import dataclass

from apps.core.parsing import ParseError
from apps.core.parsing.uploads import decode_upload

PLAIN_TEXT = "text/plain"
PDF = "application/pdf"
OFFICE_PREFIX = "application/vnd.openxmlformats-officedocument"
MAGIC_NUMBERS = (
    (b"\x89PNG\r\n\x1a\n", "image/png"),
    (b"\xff\xd8\xff", "image/jpeg"),
    (b"GIF87a", "image/gif"),
    (b"GIF89a", "image/gif"),
    (b"II*\x00", "image/tiff"),
    (b"MM\x00*", "image/tiff"),
    (b"\x1a\x45\xdf\xa3", "video/webm"),
    (b"\x1f\x8b", "application/gzip"),
    (b"BZh", "application/x-bzip2"),
    (b"\xfd7zXZ\x00", "application/x-xz"),
    (b"\x28\xb5\x2f\xfd", "application/zstd"),
    (b"7z\xbc\xaf\x27\x1c", "application/x-7z-compressed"),
)
FTYP_BRANDS = {  # the brand in the `ftyp` box at the start of a photo or video
    b"heic": "image/heic", b"heix": "image/heic", b"mif1": "image/heif", b"msf1": "image/heif", b"avif": "image/avif",
    b"qt  ": "video/quicktime",
}  # fmt: skip
OFFICE_PARTS = (
    (b"word/document.xml", f"{OFFICE_PREFIX}.wordprocessingml.document"),
    (b"xl/workbook.xml", f"{OFFICE_PREFIX}.spreadsheetml.sheet"),
    (b"ppt/presentation.xml", f"{OFFICE_PREFIX}.presentationml.presentation"),
)
EXECUTABLE_SIGNATURES = (
    b"MZ",
    b"\x7fELF",
    b"#!",
    b"\xca\xfe\xba\xbe",
    b"\xcf\xfa\xed\xfe",
    b"\xfe\xed\xfa",
    b"\x00asm",
)
LEGACY_OFFICE_SIGNATURE = b"\xd0\xcf\x11\xe0\xa1\xb1\x1a\xe1"
MARKUP_MARKERS = ("<!doctype", "<html", "<svg", "<script", "<?xml", "<?php", "<body", "<iframe")
ACTIVE_PDF_MARKERS = (b"/JavaScript", b"/JS", b"/Launch", b"/EmbeddedFile", b"/OpenAction", b"/XFA")
SNIFF_LENGTH = 1024  # leading characters that a browser sniffs for markup
CONTROL_CHARACTERS = frozenset(map(chr, range(32))) - frozenset("\t\n\r\f\x1b")  # ESC: log colours
UNKNOWN_TYPE_MESSAGE = "has an unsupported file type; upload it in a ZIP archive"
NOT_UTF8_MESSAGE = "is not UTF-8 text or another supported file type. Save as UTF-8, or upload it in a ZIP archive"


@dataclass(frozen=True)
class FileType:
    """The media type of an accepted file, or the `rejection_reason` as a phrase that follows the file name."""

    media_type: str = ""
    rejection_reason: str = ""


def detect_file_type(content: bytes) -> FileType:
    """Detect the type from the bytes alone. The file name and the browser's Content-Type are not trusted."""
    if not content:
        return FileType(rejection_reason="is empty")
    if content.startswith(EXECUTABLE_SIGNATURES):
        return FileType(rejection_reason="is an executable file, which is not allowed")
    if content.startswith(LEGACY_OFFICE_SIGNATURE):
        return FileType(
            rejection_reason="is a legacy Office file that may contain macros; save it as .docx, .xlsx or PDF"
        )
    for signature, media_type in MAGIC_NUMBERS:
        if content.startswith(signature):
            return FileType(media_type)
    if content[:4] == b"RIFF" and content[8:12] == b"WEBP":
        return FileType("image/webp")
    if content[4:8] == b"ftyp":  # an ISO media container, whose brand names the format
        brand = content[8:12]
        return FileType(FTYP_BRANDS.get(brand, "video/mp4"))
    if content.startswith(b"PK\x03\x04"):
        return _detect_zip_type(content)
    if content.startswith(b"%PDF-"):
        has_active_content = any(marker in content for marker in ACTIVE_PDF_MARKERS)
        if has_active_content:
            return FileType(rejection_reason="is a PDF with active content, such as scripts or embedded files")
        return FileType(PDF)
    return _detect_text_type(content)


def _detect_zip_type(content: bytes) -> FileType:
    """Return the type of a zip-based file, rejecting Office macros and Java archives.

    Zip member names are stored uncompressed, so they can be found in the raw bytes.
    """
    if b"vbaProject.bin" in content:
        return FileType(rejection_reason="contains Office macros; save it without macros or as a PDF")
    if b"META-INF/MANIFEST.MF" in content:
        return FileType(rejection_reason="is an executable file, which is not allowed")
    for member_name, media_type in OFFICE_PARTS:
        if member_name in content:
            return FileType(media_type)
    return FileType("application/zip")


def _detect_text_type(content: bytes) -> FileType:
    try:
        text = decode_upload(content)
    except ParseError:
        return FileType(rejection_reason=NOT_UTF8_MESSAGE)
    if not CONTROL_CHARACTERS.isdisjoint(text):  # binary data
        return FileType(rejection_reason=UNKNOWN_TYPE_MESSAGE)
    if any(marker in text[:SNIFF_LENGTH].lower() for marker in MARKUP_MARKERS):
        return FileType(
            rejection_reason="contains HTML or other markup that a browser could execute; attach a screenshot instead"
        )
    return FileType(PLAIN_TEXT)
