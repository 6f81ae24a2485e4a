"""Two connections that lead to one place are known to do so, however each of them spells it."""

from __future__ import annotations

from itertools import count
from typing import Any

import pytest

from apps.providers import registry
from rollback_portal.sdk.account_identity.account import Account, any_same
from rollback_portal.sdk.contract import Access

PLACES = count(1)


def leads(slug: str, base_url: str = "", credentials: Any = None, **settings: str) -> tuple[Account, ...]:
    """Return what a connection with these settings acts on."""
    return registry.provider(slug).accounts(Access(base_url, settings, credentials or {}))


def postgres(url: str, user: str = "app") -> tuple[Account, ...]:
    """Return what an SQL connection acts on."""
    return leads("sql", url, user=user)


def told(url: str, name: str = "DATABASE_URL", **more: str) -> tuple[Account, ...]:
    """Return what commands act on that are given this database."""
    return leads("command", credentials={"environment": {name: url, **more}}, place=f"place {next(PLACES)}")


SAME = {
    "a project with its team and without": (
        leads("vercel", project_id="prj_1", team_id="team_1"), leads("vercel", project_id="prj_1 ")
    ),
    "a project through another address": (
        leads("vercel", project_id="prj_1"), leads("vercel", "https://relay.example.com", project_id="prj_1")
    ),
    "an id and a name that nobody has compared": (
        leads("vercel", project_id="prj_1"), leads("vercel", project_id="shop")
    ),
    "a repository in another case": (
        leads("github", repository="Acme/Shop"), leads("github", repository="acme/shop.git")
    ),
    "an address with its port": (
        leads("github", "https://GitHub.example.com:443/api/v3/", repository="a/b"),
        leads("github", "https://github.example.com/api/v3", repository="a/b"),
    ),
    "a database with its port, by another role": (
        postgres("postgresql://DB.example.com:5432/shop"), postgres("postgresql://db.example.com/shop", "other")
    ),
    "a database by its pool": (
        postgres("postgresql://ep-cool-1-pooler.eu.neon.tech/shop"), postgres("postgresql://ep-cool-1.eu.neon.tech/shop")
    ),
    "a database for commands and for scripts": (
        told("postgres://me:secret@db.example.com/shop?sslmode=require"), postgres("postgresql://db.example.com/shop")
    ),
    "a database by its options": (
        told("postgresql:///shop?host=db.example.com"), told("jdbc:postgresql://db.example.com:5432/shop")
    ),
    "a database by its parts": (
        told("db.example.com", "PGHOST", PGDATABASE="shop"), postgres("postgresql://db.example.com/shop")
    ),
    "a project's database and the project": (
        postgres("postgresql://aws-0-eu.pooler.supabase.com:6543/postgres", "postgres.abcdef"),
        leads("supabase", project_ref="abcdef"),
    ),
    "requests of one's own": (
        leads("http", "https://api.vercel.com/v9/projects"), leads("vercel", project_id="prj_1")
    ),
}  # fmt: skip
OTHERS = {
    "another project": (leads("vercel", project_id="prj_1"), leads("vercel", project_id="prj_2")),
    "another database of the server": (postgres("postgresql://db/shop"), postgres("postgresql://db/try")),
    "another server's port": (postgres("postgresql://db:5433/shop"), postgres("postgresql://db/shop")),
    "another repository": (leads("github", repository="acme/shop"), leads("github", repository="acme/shop-docs")),
    "another environment of flags": (
        leads("launchdarkly", project_key="default", environment_key="production"),
        leads("launchdarkly", project_key="default", environment_key="staging"),
    ),
    "another address": (leads("http", "https://a.example.com"), leads("http", "https://a.example.com.evil.example")),
    "commands for another database": (told("postgres://db/shop"), told("postgres://db/try")),
    "what is no database": (told("https://key@hooks.example.com/1"), told("postgres://[broken")),
}  # fmt: skip


@pytest.mark.parametrize("what", SAME)
def test_one_place_is_known_by_every_spelling(what: str) -> None:
    one, other = SAME[what]
    assert any_same(one, other)
    assert any_same(other, one)


@pytest.mark.parametrize("what", OTHERS)
def test_what_is_alike_is_not_the_same(what: str) -> None:
    one, other = OTHERS[what]
    assert not any_same(one, other)


def test_once_the_service_has_told_its_names_they_are_compared() -> None:
    (by_id,), (by_name,) = leads("vercel", project_id="prj_1"), leads("vercel", project_id="other")
    assert by_id.is_same(by_name)
    assert not by_id.is_same(by_name.also_called({"id": "prj_2", "name": "other"}))
    assert by_id.is_same(by_name.also_called({"id": "prj_1", "name": "other"}))


def test_what_is_kept_of_a_database_holds_no_secret() -> None:
    accounts = told("postgres://me:hunter2@db/shop?password=hunter2")
    kept = [account.as_json() for account in accounts]
    assert "hunter2" not in str(kept)
    assert tuple(map(Account.from_json, kept)) == accounts
