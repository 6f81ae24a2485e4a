"""Decodes uploaded text files."""

from apps.core.parsing import ParseError


def decode_upload(content: bytes) -> str:
    """Decode UTF-8, with or without a byte order mark. Raises ParseError for anything else."""
    try:
        text = content.decode("utf-8-sig")
    except UnicodeDecodeError as error:
        line_number = len(error.object[: error.end].splitlines())
        raise ParseError(f"The file is not valid UTF-8 at line {line_number}. Save as UTF-8 and try again.") from error
    if "\0" in text:  # UTF-16 without a byte order mark can be valid UTF-8
        raise ParseError("The file contains null bytes, as UTF-16 and binary files do. Save as UTF-8 and try again.")
    return text
