"""Manifests are parsed as Helm parses them."""

from __future__ import annotations

import json
from contextlib import suppress
from random import Random

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from rollback_portal.adapters.kubernetes.helm.parser import ManifestError, parse_objects
from tests.adapters.support.yaml_documents import generate_mapping

DOCUMENT_STARTS = ("---\n", "--- # note\n", "---\n# Source: shop/templates/empty.yaml\n---\n", "...\n---\t\n")


@settings(max_examples=200)
@given(st.integers())
def test_untidy_documents_have_the_values_that_helm_reads(seed: int) -> None:
    random = Random(seed)
    documents = [generate_mapping(random, indent=random.choice((0, 2))) for _ in range(3)]
    manifest = "# Source: shop\n---\n" + random.choice(DOCUMENT_STARTS).join(document.text for document in documents)
    manifest = manifest.replace("\n", random.choice(("\n", "\r\n")))
    # JSON distinguishes 1 from 1.0 and true, as the API server does.
    expected = json.dumps([document.value for document in documents], sort_keys=True)
    assert json.dumps(parse_objects(manifest), sort_keys=True) == expected


@settings(max_examples=200)
@given(st.integers(), st.text("\t\n\0 -:[]{}&*!|>'\"%?<a1\ud800", min_size=1, max_size=4))
def test_damaged_manifest_gives_json_or_a_manifest_error(seed: int, damage: str) -> None:
    random = Random(seed)
    text = generate_mapping(random, indent=0).text
    position = random.randrange(len(text))
    with suppress(ManifestError):
        resources = parse_objects(text[:position] + damage + text[position:])
        assert json.loads(json.dumps(resources, allow_nan=False)) == resources


@pytest.mark.parametrize(
    ("manifest", "expected"),
    [
        ("a: {b: 1}\na: {c: 2}", [{"a": {"c": 2}}]),
        ("<<: [{a: 1}, {a: 2, b: 2}]\nb: 3", [{"a": 1, "b": 3}]),
        ("é: [it's:, {image: shop:}]", [{"é": ["it's:", {"image": "shop:"}]}]),
        ("'<<': 1", [{"<<": 1}]),
        ("a: |\n  text", [{"a": "text\n"}]),
        ("  a: 1\nb: 2", [{"a": 1}]),
        ("kind: List\nitems:", []),
        ("{apiVersion: v1, kind: SecretList, items: [{a: 1}]}", [{"apiVersion": "v1", "kind": "Secret", "a": 1}]),
        (
            "{kind: List, items: [{kind: List, items: [{apiVersion: v1, kind: A}]}]}",
            [{"apiVersion": "v1", "kind": "A"}],
        ),
    ],
)
def test_structure_is_read_as_helm_reads_it(manifest: str, expected: list[object]) -> None:
    assert parse_objects(manifest) == expected


@pytest.mark.parametrize(
    "document",
    [
        "password: hunter2: x",
        "password: *hunter2",
        "hunter2",
        "[hunter2]: 1",
        "<<: hunter2",
        pytest.param("a: " + "[" * 2000, id="deep nesting"),
        pytest.param(
            "a0: &a0 x\n" + "".join(f"a{n + 1}: &a{n + 1} [{f'*a{n},' * 9}]\n" for n in range(9)), id="aliases"
        ),
    ],
)
def test_error_names_the_line_and_quotes_nothing(document: str) -> None:
    with pytest.raises(ManifestError, match=r"[Ll]ine [23] of the manifest") as error:
        parse_objects(f"kind: A\n---\n{document}")
    assert "hunter2" not in str(error.value)
