"""Decoding uploaded bytes into lines: mojibake is repaired, valid text is untouched, and non-text is rejected."""

import pytest

from apps.runbook_import.text.source import UnreadableDocumentError, read_source, repair_mojibake
from tests.playbooks.seeds import SEEDS

VALID_TEXTS = [
    "✅ Complete → done ⚠️ 🚨 🔧 – ’ “quoted” • ≤ 1 h",
    "„Übung“ und «café…» – Spaß“, l’été, SÃO PAULO, Ångström, ‚Äpfel‘, „Öl“",
    "Ελληνικά, русский, 日本語, العربية, naïve façade, ½ × 3 = 1½, 20 °C, §11, ©",
    "“MAÇÃ”, Ø±0.1, grep -c 'Ã¤' dump.sql",
]


def to_mojibake(text: str, encoding: str) -> str:
    """Decode the text's UTF-8 bytes as `encoding`, falling back to Latin-1 for undefined bytes."""
    characters = []
    for byte in text.encode():
        try:
            characters.append(bytes([byte]).decode(encoding))
        except UnicodeDecodeError:
            characters.append(chr(byte))
    return "".join(characters)


@pytest.mark.parametrize("text", VALID_TEXTS)
def test_valid_text_is_unchanged(text: str) -> None:
    assert repair_mojibake(text) == text


@pytest.mark.parametrize("encoding", ["mac_roman", "cp1252"])
@pytest.mark.parametrize("text", ["✅ done → next", "⚠️ careful", "🚨 and 🔧", "“quoted” – l’été, café ✓"])
def test_mojibake_is_repaired(text: str, encoding: str) -> None:
    assert to_mojibake(text, encoding) != text
    assert repair_mojibake(to_mojibake(text, encoding)) == text


def test_only_the_two_seeds_with_mojibake_are_repaired() -> None:
    for name, path in SEEDS.items():
        source = read_source(path.read_bytes())
        # Only these two sample runbooks contain mojibake; the numbers are their affected lines.
        pairs = zip(path.read_bytes().decode().split("\n"), source.lines, strict=True)
        repaired_count = sum(original != cleaned for original, cleaned in pairs)
        assert repaired_count == {"decision-tree": 3, "generated-handbook": 3}.get(name, 0)
        text = "\n".join(source.lines)
        assert not any(sequence in text for sequence in ("‚úÖ", "‚Üí", "√©", "\uf8ff", "â†’", "âœ…"))


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig"])
def test_utf8_is_read(encoding: str) -> None:
    assert read_source("# Zurück\r\n\r\n1. Los\r".encode(encoding)).lines == ("# Zurück", "", "1. Los", "")


@pytest.mark.parametrize("encoding", ["utf-16", "utf-16-le", "utf-16-be", "cp1252"])
def test_other_encodings_are_refused(encoding: str) -> None:
    with pytest.raises(UnreadableDocumentError, match="Save as UTF-8"):
        read_source("# Zurück – jetzt".encode(encoding))


@pytest.mark.parametrize(
    ("content", "reason"),
    [
        (b"", "empty"),
        (b" \r\n\t", "empty"),
        (b"\x89PNG\r\n\x1a\n\x00\x00\x00\rIHDR\x00\x00", "Only Markdown and plain text"),
        (b"\x01\x02\x03", "Unsupported file type"),
        (b"a" * 10_000_000, "exceeds the 256 KB limit"),
        (b"a\n" * 6_000, "exceeds the limit of 5000"),
    ],
)
def test_unreadable_content_is_rejected_with_reason(content: bytes, reason: str) -> None:
    with pytest.raises(UnreadableDocumentError, match=reason):
        read_source(content)
