"""The manual uses one command name and one spelling of each product."""

from __future__ import annotations

import re

from tests.conventions.sources import DOCUMENTS, ROOT, get_relative_path

PAGES = (*DOCUMENTS, *sorted(ROOT.glob("rollback_portal/adapters/*/README.md")))
CHECKOUT_COMMAND_RE = re.compile(r"\bbin/(portal|up|demo)\b")
# The pages that introduce a checkout's commands, or describe work that needs a checkout.
CHECKOUT_PAGES = {
    "README.md",
    "CONTRIBUTING.md",
    "docs/reference/benchmarks.md",
    "docs/architecture/frontend.md",
    "docs/reference/commands.md",
}
CODE_OR_URL_RE = re.compile(r"```.*?```|`[^`]*`|\]\([^)]*\)", re.DOTALL)
PREFERRED_SPELLINGS = {
    "AlertManager": "Alertmanager",
    "ArgoCD": "Argo CD",
    "CloudFlare": "Cloudflare",
    "Cloudwatch": "CloudWatch",
    "DataDog": "Datadog",
    "Github": "GitHub",
    "Gitlab": "GitLab",
    "HTMX": "htmx",
    "JIRA": "Jira",
    "K8s": "Kubernetes",
    "Nginx": "nginx",
    "Pagerduty": "PagerDuty",
    "PostgreSQL": "Postgres",
    "Posthog": "PostHog",
    "StatusPage": "Statuspage",
}


def test_manual_uses_the_installed_command_name() -> None:
    pages = {get_relative_path(path) for path in PAGES if CHECKOUT_COMMAND_RE.search(path.read_text())}
    assert "docs/reference/commands.md" in pages
    assert pages - CHECKOUT_PAGES == set(), "Write `rollback-portal COMMAND`."


def test_manual_uses_one_spelling_of_each_product() -> None:
    misspellings = []
    for path in PAGES:
        prose = CODE_OR_URL_RE.sub("", path.read_text())
        words = set(re.findall(r"\w+", prose))
        assert words
        for word in sorted(words & PREFERRED_SPELLINGS.keys()):
            misspellings.append(f"{get_relative_path(path)}: write {PREFERRED_SPELLINGS[word]}, not {word}")
    assert misspellings == []
