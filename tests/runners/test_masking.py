"""Masking does not depend on where the chunks are split."""

import base64
import random
from urllib.parse import quote

from rollback_portal.runner.system.masking import MASK, Masker

SECRETS = ["pä$$/w0rd+x", "first-line\nsecond-line", "postgres://app:hunter%40two@db/shop"]
LEAKS = [*SECRETS, "second-line", "hunter@two", quote(SECRETS[0], safe=""), "ftp://me:unlisted@host"]
NOISE = [b"\xff", b"\x1b[31m", b"\r\n", b"\r", b"\0", b"text ", "é".encode(), b"\x1b]0;title\x07", b"first"]


def test_any_split_gives_the_same_masked_text():
    generator, masker = random.Random(38), Masker(SECRETS)
    pieces = [*NOISE, *(f" {leak} ".encode() for leak in LEAKS), b" second\x1b[0m-line "]
    for _ in range(300):
        raw = b"".join(generator.choices(pieces, k=8))
        whole, split = masker.create_filter(), masker.create_filter()
        size = generator.randint(1, 9)
        text = "".join(split.feed(raw[start : start + size]) for start in range(0, len(raw), size)) + split.finish()
        assert text == whole.feed(raw) + whole.finish()
        assert not any(fragment in text for fragment in ("w0rd", "-line", "hunter", "unlisted", "\x1b", "\0"))


def test_base64_is_masked_at_every_offset():
    for prefix in (b"", b"a", b"ab"):
        assert MASK in Masker(SECRETS).mask(base64.b64encode(prefix + SECRETS[0].encode() + b"rest").decode())


def test_secret_cut_off_by_a_kill_is_masked():
    output_filter = Masker(SECRETS).create_filter()
    assert output_filter.feed(b"key: second-li") + output_filter.finish(was_cut_off=True) == f"key: {MASK}"
