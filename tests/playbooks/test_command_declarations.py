"""The actions' command lines are valid, and are printed for the connected provider."""

from __future__ import annotations

import json
import re
from dataclasses import replace

import pytest

from apps.accounts import grants
from apps.accounts.models import Grant
from apps.accounts.permission_codes import SEE, SEE_INTERNAL
from apps.playbooks.commands.invocations import split_invocations
from apps.playbooks.commands.matching import iter_matches, list_declarations
from apps.playbooks.commands.offers import find_offers
from apps.playbooks.commands.requested import is_offer_key
from apps.playbooks.file_format.parser import parse
from apps.playbooks.file_format.writer import content_hash
from apps.playbooks.printing.fallbacks import (
    PrintedConnection,
    format_fallbacks,
    load_connections,
    select_connections,
)
from apps.playbooks.printing.runbook import to_markdown
from apps.providers.registry import BUILT_IN_PROVIDERS, get_provider
from apps.runbook_import.importer import import_document
from apps.runbook_import.line_report import LineOutcome
from rollback_portal.distribution import ROOT
from rollback_portal.sdk import CommandLine
from tests.accounts.factories import PersonFactory, RoleFactory
from tests.conventions.tables.recognised_commands import format_example
from tests.deployments.factories import EnvironmentFactory, ServiceFactory
from tests.playbooks.factories import RevisionFactory
from tests.providers.factories import ConnectionFactory
from tests.support.clients import make_api_client, sign_in

DECLARATIONS = list_declarations(map(get_provider, BUILT_IN_PROVIDERS))
REVISION_URL = "/playbooks/portal-release-rollback/revisions/1"


def print_step(provider: str, use: str = "hosting.rollback", parameters: dict | None = None, **settings: str) -> str:
    connection = PrintedConnection("shop", use.partition(".")[0], provider, settings)
    [text] = format_fallbacks(use, parameters or {"deployment": "<target>"}, select_connections([use], [connection]))
    return text


def test_every_printed_command_matches_its_own_declaration() -> None:
    assert len(DECLARATIONS) > 50
    for declaration in DECLARATIONS:
        line = format_example(declaration)
        matched = [
            (match.declaration.use, match.declaration.command) for match in iter_matches(split_invocations([line])[0])
        ]
        assert (declaration.use, declaration.command) in matched, line
        preparation = "git checkout v1\n" if declaration.command.also_restarts else ""
        assert find_offers(f"```bash\n{preparation}{line}\n```"), line
        assert is_offer_key(declaration.use)


def test_command_lines_do_not_affect_an_actions_identity() -> None:
    action = DECLARATIONS[0].action
    bare = replace(action, commands=(), manual_instructions="")
    assert (bare, hash(bare), repr(bare)) == (action, hash(action), repr(action))


@pytest.mark.parametrize("template", ["", "{program} rollback", "acme [rollback", "acme rollback]", "--app {app}"])
def test_malformed_template_is_rejected(template: str) -> None:
    with pytest.raises(ValueError, match="template"):
        CommandLine(template, "Roll back")


@pytest.mark.parametrize(
    ("provider", "values", "expected"),
    [
        (
            "kubernetes",
            {"namespace": "shop", "workload": "deployment/web"},
            "`kubectl rollout undo deployment/web --to-revision <target> --namespace shop`",
        ),
        (
            "kubernetes",
            {"namespace": "shop", "workload": "helm/web"},
            "`helm rollback web <target> --namespace shop --wait`",
        ),
        (
            "kubernetes",
            {"namespace": "shop", "workload": "rollout/web"},
            "`kubectl argo rollouts undo web --to-revision",
        ),
        (
            "kubernetes",
            {"namespace": "shop", "workload": "deployment/a, deployment/b"},
            "each workload in deployment/a, deployment/b",
        ),
        (
            "kubernetes",
            {"namespace": "shop", "workload": "example.com/app=shop"},
            "each workload in example.com/app=shop",
        ),
        ("cloudflare", {"product": "workers", "name": "edge"}, "`wrangler rollback <target> --name edge`"),
        ("cloudflare", {"product": "pages", "name": "site"}, "Workers & Pages → site → Deployments → <target>"),
        ("netlify", {"site_id": "1"}, """--data '{"site_id":"1","deploy_id":"<target>"}'`"""),
        ("azure_app_service", {"app": "shop"}, "--name shop --slot <slot>`"),
        ("heroku", {"app": "a; b"}, "--app 'a; b'`"),
        ("railway", {"service": "web"}, "In Railway: service web"),
    ],
)
def test_fallback_is_filled_from_the_connection(provider: str, values: dict[str, str], expected: str) -> None:
    assert expected in print_step(provider, **values)


def test_fallback_is_filled_from_the_parameters() -> None:
    parameters = {"workflow": "deploy.yml", "inputs": {"tag": "<version>", "force": True}}
    assert "`gh workflow run deploy.yml --repo acme/shop -f tag=<version> -f force=true`" in print_step(
        "github", "code.dispatch_workflow", parameters, repository="acme/shop"
    )
    text = print_step("launchdarkly", "flags.flags_off", {"flags": ["a", "b"]})
    assert re.findall(r"toggle-off --flag (\w+)", text) == ["a", "b"]


def test_command_that_is_only_recognised_keeps_the_general_fallback() -> None:
    assert "Run `db-rollback`" in print_step("command", "database.run", {"command": "db-rollback"})


def test_many_environments_print_each_providers_command_once() -> None:
    connections = [PrintedConnection(f"app-{n}", "hosting", "heroku", {"app": f"app-{n}"}) for n in range(20)]
    selected = select_connections(["hosting.rollback"], connections)
    assert format_fallbacks("hosting.rollback", {"deployment": "v1"}, selected) == [
        "Run `heroku releases:rollback v1 --app <app>`."
    ]


@pytest.mark.parametrize("value", [1, {}, [1], [{}], [{"label": 1, "role": "", "provider": ""}], "["])
def test_damaged_connections_block_is_ignored(value: object) -> None:
    assert load_connections(json.dumps(value)) == load_connections("[" * 5000) == []


@pytest.fixture
def environments(mavericks):
    """Return the production environments of a shop on Heroku and a blog on Fly.io, and publish a playbook."""
    RevisionFactory(organisation=mavericks, published=True)
    environments = []
    for slug, provider in (("shop", "heroku"), ("blog", "fly")):
        connection = ConnectionFactory(
            organisation=mavericks,
            provider=provider,
            settings={"app": f"{slug}-live"},
            credentials={"token": "s3cret-token"},
        )
        service = ServiceFactory(organisation=mavericks, slug=slug)
        environments.append(EnvironmentFactory(service=service, connections={"hosting": connection}))
    return environments


def test_printout_for_connections_reimports_exactly(environments, rae) -> None:
    markdown = sign_in(rae, force=True).get(f"{REVISION_URL}/playbook.md").content
    command = "shop (production): Run `heroku releases:rollback <rollback target deployment> --app shop-live`."
    assert command in markdown.decode()
    assert b"--app blog-live" in markdown
    assert not re.search(rb"vercel rollback|s3cret", markdown)
    assert make_api_client(rae).get(f"/api/v1{REVISION_URL}", headers={"Accept": "text/markdown"}).content == markdown
    assert b"--app shop-live</code>" in sign_in(rae, force=True).get(f"{REVISION_URL}/print/").content
    result = import_document(markdown)
    source = sign_in(rae, force=True).get(f"{REVISION_URL}/playbook.yaml").content.decode()
    assert [content_hash(draft) for draft in result.drafts] == [content_hash(parse(source))]
    assert {entry.outcome for entry in result.entries} == {LineOutcome.UNDERSTOOD}
    edited = import_document(markdown.replace(b"--app shop-live", b"--app other"))
    assert [entry.outcome for entry in edited.entries].count(LineOutcome.DECISION) == 1


def test_printout_hides_other_services_and_settings_from_a_scoped_user(environments, mavericks) -> None:
    role = RoleFactory(organisation=mavericks, slug="shop-crew", name="Shop Crew")
    role.group = grants.create_group(role)
    role.save()
    Grant.objects.create(
        organisation=mavericks, role=role, permission_codes=[SEE, SEE_INTERNAL], service=environments[0].service
    )
    grants.sync_permissions([role])
    person = PersonFactory(organisation=mavericks, roles=["shop-crew"])
    markdown = sign_in(person, force=True).get(f"{REVISION_URL}/playbook.md").content.decode()
    assert "`heroku releases:rollback <rollback target deployment> --app <app>`" in markdown
    assert not re.search(r"blog|fly deploy|shop-live", markdown)


def test_printed_check_has_the_url_of_each_environment() -> None:
    definition = parse((ROOT / "playbooks/instant-rollback.yaml").read_text())
    shop = PrintedConnection("shop", "hosting", "heroku", url="https://shop.example/it's/")
    markdown = to_markdown(definition, connections=[shop])
    assert "shop: Run `curl -sSi 'https://shop.example/it%27s/'`" in markdown
    assert "Public URL: _" not in markdown
    assert {entry.outcome for entry in import_document(markdown.encode()).entries} == {LineOutcome.UNDERSTOOD}

    markdown = to_markdown(definition, connections=[shop, PrintedConnection("blog", "hosting", "heroku")])
    assert "blog: Run `curl -sSi '<public URL>/'`" in markdown
    assert "Public URL: _" in markdown
