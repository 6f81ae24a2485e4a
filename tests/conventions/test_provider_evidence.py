"""Ties each row of the provider table to the test or schema that supports it."""

from typing import NamedTuple

import pytest

from apps.providers.registry import BUILT_IN_PROVIDERS, get_provider
from tests.adapters.contract.cast import ACTION_CASES, CHECK_CASES
from tests.adapters.interfaces.excerpt import EXCERPT_DIR, load_operations
from tests.conventions.sources import ROOT, get_section, parse_table_rows, read_document

REAL, CLIENT, SCHEMA, OWN = "Real software", "Official client", "Published schema", "Own tests only"
# By slug: the level, and the code through which the cited test uses the independent program or schema.
INDEPENDENT_EVIDENCE = {
    "alertmanager": (REAL, "run_alertmanager("),
    "command": (REAL, "from tests.adapters.support.command_migrations import"),
    "compose": (REAL, "from tests.runners.docker.host import"),
    "kubernetes": (REAL, "from tests.adapters.cluster.conftest import"),
    "mail": (REAL, "run_postfix("),
    "oci_registry": (REAL, "from tests.images.docker_registry import"),
    "postgres_runner": (REAL, "@needs_psql"),
    "prometheus": (REAL, "run_prometheus("),
    "sql": (REAL, "from tests.adapters.support.databases import"),
    "aws_ecs": (CLIENT, "import boto3"),
    "aws_lambda": (CLIENT, "create_client("),
    "cloudwatch": (CLIENT, "create_client("),
    "resend": (CLIENT, "import resend"),
    "slack": (CLIENT, "from slack_sdk import"),
    "upstash": (CLIENT, "from upstash_redis import"),
    "vercel": (CLIENT, "vercel_command_line.ensure_installed("),
    "aws_ecr": (SCHEMA, 'get_service_model, ("ecs", "ecr")'),
    "cloudflare": (SCHEMA, "cloudflare_types import find_violations"),
    "render": (SCHEMA, "from render.public_api import"),
    "teams": (SCHEMA, "adaptive_card.json"),
}
# These have no single service that their README could warn about.
GENERIC_PROVIDERS = {"http", "pagerduty_events", "script", "webhook"}


class Claim(NamedTuple):
    """A row of the table."""

    provider: str
    level: str
    details: str
    source: str


SECTION = get_section(read_document("reference/support.md"), "How the adapters are tested")
CLAIMS = [Claim(*cells) for cells in parse_table_rows(SECTION)]


def test_table_lists_every_adapter_once() -> None:
    assert sorted(claim.provider for claim in CLAIMS) == sorted(get_provider(slug).name for slug in BUILT_IN_PROVIDERS)


@pytest.mark.parametrize("slug", BUILT_IN_PROVIDERS)
def test_claim_matches_its_evidence(slug: str) -> None:
    [claim] = [claim for claim in CLAIMS if claim.provider == get_provider(slug).name]
    source = ROOT / claim.source.strip("`")
    if slug in INDEPENDENT_EVIDENCE:
        level, usage = INDEPENDENT_EVIDENCE[slug]
        assert claim.level == level
        assert usage in source.read_text()
    elif load_operations(slug):
        assert (claim.level, source) == (SCHEMA, EXCERPT_DIR / f"{slug}.json")
        assert slug in {case.slug for case in ACTION_CASES} | {case.slug for case in CHECK_CASES}
    else:
        assert claim.level == OWN
        assert slug in source.read_text()

    if claim.level != REAL and slug not in GENERIC_PROVIDERS:
        assert "#how-the-adapters-are-tested" in (ROOT / f"rollback_portal/adapters/{slug}/README.md").read_text()
