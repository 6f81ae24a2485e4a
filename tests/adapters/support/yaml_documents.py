"""Generate YAML as untidily as templates render it, together with the value that Helm reads from it."""

from __future__ import annotations

from random import Random
from typing import NamedTuple

# `cluster/test_helm_comparison.py` checks these values against Helm itself.
SCALARS: dict[str, object] = {
    **{text: text for text in ("=", "<<", "12:30", "1:20.5", "2026-12-24", "2026-12-24T10:00:00Z", "1.2.3", "500m")},
    **{text: text for text in ("yEs", "0x", "1e", "_1", "1e999", "a\tb", "a#b", "é", "http://shop:80/a", "-x", "0b2")},
    **dict.fromkeys(("y", "Yes", "on", "TRUE"), True),
    **dict.fromkeys(("n", "NO", "Off", "false"), False),
    **dict.fromkeys(("~", "null", "NULL"), None),
    **dict.fromkeys(("0644", "0o644", "0x1A4", "0X1a4", "+420", "4_20", "420.0", "4.2e2", "!!int '420'"), 420),
    "1e+06": 1_000_000,
    "1234e5": 123_400_000,
    "089": 89,
    "-0b11": -3,
    "-010": -8,
    "1.": 1,
    ".5": 0.5,
    "1.10": 1.1,
    "9007199254740993": 9_007_199_254_740_993,
    "'on'": "on",
    '"0644"': "0644",
    "'it''s'": "it's",
    '"a\\tb\\u00e9"': "a\tbé",
    '"it\\\'s"': "it's",
    "!!str 1.10": "1.10",
    "!!binary c2hvcA==": "shop",
    "!custom 12": "12",
}
KEYS = {
    "app": "app",
    '"app"': "app",
    "tier": "tier",
    "app.kubernetes.io/name": "app.kubernetes.io/name",
    "=": "=",
    "on": "true",
    "N": "false",
    "'on'": "on",
    "8080": "8080",
    "0x10": "16",
    "1.10": "1.1",
    "2026-12-24": "2026-12-24",
}
SEPARATORS = (" ", " ", "   ", "\t", " \t")
LINE_ENDS = ("", "", " ", "\t", " # note", "\t# note", "\n", "\n# note")


class Rendered(NamedTuple):
    text: str
    value: object


def generate_mapping(random: Random, indent: int, depth: int = 2) -> Rendered:
    """Return the lines of a block mapping, which often repeats a key."""
    margin = " " * indent
    text, mapping = "", dict[str, object]()
    for key in random.choices(list(KEYS), k=random.randint(1, 6)):
        item = _generate_value(random, indent + 2, depth)
        text += f"{margin}{key}:{item.text}"
        mapping[KEYS[key]] = item.value
    if random.random() < 0.3:  # a loop in a template defines the same anchor in every round
        scalar = random.choice(list(SCALARS))
        text += f"{margin}base: &base\n{margin}  app: {scalar}\n{margin}copy: *base\n{margin}<<: *base\n"
        base = {"app": SCALARS[scalar]}
        mapping.update(base, base=base, copy=base)
    return Rendered(text, mapping)


def _generate_value(random: Random, indent: int, depth: int) -> Rendered:
    margin = " " * indent
    shape = random.choice(("scalar", "scalar", "scalar", "empty", "block", "flow", "list", "mapping"))
    scalars = random.choices(list(SCALARS), k=3)
    if shape == "mapping" and depth:
        mapping = generate_mapping(random, indent, depth - 1)
        return Rendered(f"{random.choice(LINE_ENDS)}\n{mapping.text}", mapping.value)
    if shape == "empty":
        return Rendered(f"{random.choice(LINE_ENDS)}\n", None)
    if shape == "block":
        indicator, end = random.choice((("|", "\n"), ("|-", "")))
        return Rendered(f" {indicator}\n{margin}a:\tb \n{margin}---\n{margin}\t# c\n", f"a:\tb \n---\n\t# c{end}")
    if shape == "flow":
        return Rendered(
            f" [{scalars[0]},\t{{a: {scalars[1]} }}, ]\n", [SCALARS[scalars[0]], {"a": SCALARS[scalars[1]]}]
        )
    if shape == "list":
        lines = "".join(f"{margin}- {scalar}{random.choice(LINE_ENDS)}\n" for scalar in scalars)
        return Rendered(f"\n{lines}", [SCALARS[scalar] for scalar in scalars])
    return Rendered(f"{random.choice(SEPARATORS)}{scalars[0]}{random.choice(LINE_ENDS)}\n", SCALARS[scalars[0]])
