"""Generates tables with awkward names, comments and quoting, and checks what the parser finds in them."""

import random

from rollback_portal.runner.sqlite.schema import Schema
from rollback_portal.sdk.shared.catalogue.reader import parse_records
from tests.sdk.catalogue.sqlite.helpers import connect

NAMES = ("check", "as", "a,b", "x)", "(y", "it's", 'q"q', "b`t", "--", "/*", "größe", "references", "collate", "strict")
GAPS = (" ", "\r\n\t", " /* CHECK (a, ' */ ", ' -- ), AS ("\n', "/**/")
CLAUSES = {
    "check": "CHECK ( NAME > 0 )",
    "collation": "COLLATE NOCASE",
    "not_null": "CONSTRAINT NAME NOT NULL",
    "generated": "AS ( coalesce ( id , '),(''' ) )",
    "deferred": "REFERENCES t DEFERRABLE INITIALLY DEFERRED",
    "immediate": "REFERENCES t ( id ) NOT DEFERRABLE INITIALLY DEFERRED",
}


def spell(rng, template, name=""):
    quoted_names = [f"[{name}]", *(quote + name.replace(quote, quote * 2) + quote for quote in '"`')]
    return "".join(
        rng.choice(quoted_names if word == "NAME" else [word.lower(), word.upper()]) + rng.choice(GAPS)
        for word in template.split()
    )


def read_table(rng, features_by_column, options):
    columns = [
        spell(rng, f"NAME int {' '.join(CLAUSES[feature] for feature in features)}", name)
        for name, features in features_by_column.items()
    ]
    with connect(":memory:") as connection:
        connection.execute(f"CREATE TABLE t (id integer PRIMARY KEY, {','.join(columns)}) {spell(rng, options)}")
        return parse_records(list(Schema(connection).iter_records()))


def test_parser_finds_the_generated_clauses_however_they_are_spelled():
    for seed in range(200):
        rng = random.Random(seed)
        expected = {name: rng.sample(list(CLAUSES), rng.randrange(5)) for name in rng.sample(NAMES, 4)}
        options = rng.choice(["", "STRICT", "WITHOUT ROWID", "WITHOUT ROWID , STRICT"])

        snapshot = read_table(rng, expected, options)

        features = {name: set() for name in expected}
        for item in snapshot.objects.values():
            if item.kind == "column" and item.path[-1] != "id":
                features[item.path[-1]] |= item.attributes.keys() - {"type"}
            elif item.kind == "check":
                features[item.attributes["columns"][0]].add("check")
            elif item.kind == "foreign_key":
                features[item.attributes["columns"][0]].add(
                    "deferred" if "deferred" in item.attributes else "immediate"
                )
        assert features == {name: set(clauses) for name, clauses in expected.items()}, seed
        table = snapshot.objects["table:public.t"].attributes
        assert ("strict" in table, "without_rowid" in table) == ("STRICT" in options, "ROWID" in options), seed
        assert read_table(rng, expected, options) == snapshot, seed
