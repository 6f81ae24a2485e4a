"""Names are found in any spelling and script, and never inside a longer word."""

import random
import unicodedata

import pytest

from apps.postmortems.name_matching import replace_names

NAMES = ["Example Ltd.", "Sample (EU)", "C++", "@home", "O’Neil & Sons", "Müller", "Straße", "Işık", "Яндекс", "टाटा"]


@pytest.mark.parametrize(
    ("name", "text", "expected"),
    [
        ("Example Ltd.", "By Example Ltd, EXAMPLE\n  LTD. and **Example** Ltd", "By X, X and **X"),
        ("Sample (EU)", "Sample (EU)'s and sample-eu, not Sample Europe", "X's and X, not Sample Europe"),
        ("Acme", "_Acme_ acme_prod Ac\u00adme Acmeology Macme Acme2", "_X_ X_prod X Acmeology Macme Acme2"),
        ("O'Neil", "O’Neil", "X"),
        ("C++", "Plan C for C++", "Plan C for X"),
        ("楽天", "昨日楽天の注文", "昨日Xの注文"),
        ("Acme", "昨日Ａｃｍｅの注文", "昨日Xの注文"),
        ("삼성", "삼성의 주문", "X의 주문"),
        ("राम", "राम रामायण", "X रामायण"),
        (" ", "a b", "a b"),
    ],
)
def test_name_is_replaced_only_as_a_whole(name, text, expected):
    assert replace_names(text, [name], "X", ignore_case=True) == expected


def test_longest_name_wins_and_case_can_matter():
    assert replace_names("Ann Lee, Ann Leeds, ann", ["Ann", "Ann Lee"], "X") == "X, X Leeds, ann"


def test_any_spelling_is_replaced_and_the_rest_is_kept():
    generator = random.Random(10)
    for _ in range(300):
        spell = generator.choice([str, str.upper, str.lower])
        name = unicodedata.normalize(generator.choice(["NFC", "NFD"]), spell(generator.choice(NAMES)))
        before, after = (generator.choice(["", " ß ", " ﬁ, ", "\n", "の", " é "]) for _ in range(2))
        assert replace_names(before + name + after, NAMES, "X", ignore_case=True) == f"{before}X{after}"
