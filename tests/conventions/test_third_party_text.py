"""The repository does not contain text from the third-party runbooks that its sample runbooks replace.

`third_party_hashes.txt` holds one `fingerprint()` per line, so that the text itself is not stored: the first seven
words of each sentence of those runbooks, and the personal names and domains in them (one or two words each).
"""

import hashlib
import re
from collections.abc import Sequence, Set

import pytest

from tests.conventions.archives import iter_member_texts
from tests.conventions.sources import ROOT, get_relative_path, iter_text_files

pytestmark = pytest.mark.slow

NGRAM_SIZES = (1, 2, 7)
ARCHIVES = sorted(ROOT.glob("tests/released/*/released.tar.xz"))


def fingerprint(words: Sequence[str]) -> str:
    """Return a short hash of a sequence of lowercase words."""
    return hashlib.sha256(" ".join(words).encode()).hexdigest()[:16]


def matches(text: str, hashes: Set[str]) -> list[str]:
    """Return the word n-grams of `text` that are in `hashes`, ignoring case, punctuation and line breaks."""
    words = re.findall(rb"[a-z0-9]+", text.lower().encode(errors="replace"))
    ngrams: set[bytes] = set()
    for size in NGRAM_SIZES:
        ngrams.update(map(b" ".join, zip(*(words[offset:] for offset in range(size)), strict=False)))
    # `fingerprint` is inlined, because the repository has millions of n-grams.
    return sorted(ngram.decode() for ngram in ngrams if hashlib.sha256(ngram).hexdigest()[:16] in hashes)


def load_hashes() -> set[str]:
    hashes = set((ROOT / "tests/conventions/third_party_hashes.txt").read_text().split())
    assert hashes
    return hashes


def split_values(name: str, text: str) -> set[str]:
    """Split a dump or a JSON file into its values, most of which repeat. Other files wrap sentences, so stay whole."""
    values = set(re.split(r"[\t\n]", text)) if name.endswith((".sql", ".dump", ".json")) else {text}
    return {re.sub(r"\\+[nrt]", " ", value) for value in values}  # an escaped line break would join the next word


def test_no_file_contains_third_party_text() -> None:
    hashes = load_hashes()
    copied = {name: copied_phrases for name, text in iter_text_files() if (copied_phrases := matches(text, hashes))}
    assert copied == {}


def test_no_released_archive_contains_third_party_text() -> None:
    """Each distinct value is scanned once, so a failure names only the first member that contains it."""
    hashes = load_hashes()
    scanned: set[str] = set()
    copied = {}
    for archive in ARCHIVES:
        for name, text in iter_member_texts(get_relative_path(archive), archive.read_bytes()):
            if name.endswith(".dump"):
                assert "Share links fail for agencies" in text, f"The rows of {name} were not decompressed."
            values = split_values(name, text) - scanned
            scanned |= values
            if copied_phrases := matches("\n".join(sorted(values)), hashes):
                copied[name] = copied_phrases
    assert scanned
    assert copied == {}


def test_reformatted_text_still_matches() -> None:
    sentence = "the quick brown fox jumps over it"
    hashes = {fingerprint(sentence.split()), fingerprint(["jane", "doe"])}
    assert matches("# The **quick** brown\n  fox, jumps over it. Ask Jane.Doe", hashes) == ["jane doe", sentence]
    assert matches("The quick brown dog jumps over it. Ask Jane.", hashes) == []
