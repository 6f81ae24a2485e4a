"""The repository does not contain text from the third-party runbooks that its sample runbooks replace.

`third_party_hashes.txt` holds one `fingerprint()` per line, so that the text itself is not stored: the first seven
words of each sentence of those runbooks, and the personal names and domains in them (one or two words each).
"""

import hashlib
import re
from collections.abc import Sequence, Set

from tests.conventions.sources import ROOT, iter_text_files

NGRAM_SIZES = (1, 2, 7)
RELEASED_SNAPSHOTS = "tests/released/"  # must stay exactly as they were released


def fingerprint(words: Sequence[str]) -> str:
    """Return a short hash of a sequence of lowercase words."""
    return hashlib.sha256(" ".join(words).encode()).hexdigest()[:16]


def matches(text: str, hashes: Set[str]) -> list[str]:
    """Return the word n-grams of `text` that are in `hashes`, ignoring case, punctuation and line breaks."""
    words = re.findall(r"[a-z0-9]+", text.lower())
    ngrams = {tuple(words[start : start + size]) for size in NGRAM_SIZES for start in range(len(words) - size + 1)}
    return sorted(" ".join(ngram) for ngram in ngrams if fingerprint(ngram) in hashes)


def test_no_file_contains_third_party_text() -> None:
    hashes = set((ROOT / "tests/conventions/third_party_hashes.txt").read_text().split())
    assert hashes
    copied = {
        name: copied_phrases
        for name, text in iter_text_files()
        if not name.startswith(RELEASED_SNAPSHOTS) and (copied_phrases := matches(text, hashes))
    }
    assert copied == {}


def test_reformatted_text_still_matches() -> None:
    sentence = "the quick brown fox jumps over it"
    hashes = {fingerprint(sentence.split()), fingerprint(["jane", "doe"])}
    assert matches("# The **quick** brown\n  fox, jumps over it. Ask Jane.Doe", hashes) == ["jane doe", sentence]
    assert matches("The quick brown dog jumps over it. Ask Jane.", hashes) == []
