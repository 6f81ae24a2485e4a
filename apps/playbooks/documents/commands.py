"""Commands that people type: which of them the portal does itself, and what else it could do instead.

`known` is exact: the whole command, with the very options it understands. Everything else is at most offered.
"""

from __future__ import annotations

import re
import shlex
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from typing import Any
from urllib.parse import urlsplit

from apps.playbooks.documents.placeholders import GAP, WORDS, literal
from apps.playbooks.documents.topics import NO

Fields = dict[str, Any]
PROGRAMS = frozenset(
    """
    ansible ansible-playbook apt apt-get argocd aws az bash bosh brew bun bundle cap cargo cat cd cf chmod chown
    composer consul convex cp createdb crontab curl dc deno dig docker docker-compose doctl dotnet dropdb eb
    echo eksctl export firebase fly flyctl flux flyway gcloud gh git glab go gradle grep gunzip heroku helm
    invoke-restmethod invoke-webrequest java journalctl jq kafka-topics kill kubectl kubectx kustomize k9s
    liquibase ln ls make mkdir mongo mongodump mongorestore mongosh mount mv mvn mysql mysqldump neonctl netlify
    nginx node nomad npm npx oc openssl pg_dump pg_restore pgbackrest ping pip pkill pm2 pnpm podman poetry
    prisma ps psql pulumi python python3 rails railway rake rancher redis-cli restart-service rm rollback rsync
    ruby sam scp sed serverless service set-location sh sls snap ssh start-service stop-service sqlcmd sqlite3
    start stern stop sudo supabase supervisorctl systemctl tail tar tee terraform terragrunt touch ufw umount
    unzip vault vercel vc velero wget wp wrangler yarn yum copy-item remove-item get-service kamal dokku
    skaffold spinnaker waypoint php artisan rpm dnf dpkg pacman zypper ecs-cli copilot istioctl etcdctl
    """.split()  # noqa: SIM905 - a long list reads best as words
)
SQL = re.compile(
    r"(?:SELECT|UPDATE|DELETE|ALTER|INSERT|DROP|CREATE|TRUNCATE|BEGIN|COMMIT|ROLLBACK|GRANT|REVOKE)\b.*", re.DOTALL
)
PROMPT = re.compile(r"^\s*(?:(?:[\w.@~/:-]*[$%#]|PS[^>]*>|>)\s+)?(?:sudo\s+)?(?:[A-Z_][A-Z0-9_]*=\S*\s+)*")
SPAN = re.compile(r"(?<!`)`([^`\n]+)`(?!`)")
HERE = "{target.reference}"
HOME = f"<{WORDS['environment.url']}>"
INSIDE = re.compile(
    r"(?:^|\.)(?:localhost|local|internal|intranet|lan|corp|home|svc|test|invalid|example|arpa|private)$|^[\d.]+$"
)
QUIET = frozenset("fsSiIkLv") - {"k"}  # options of curl that change what is printed, not what is asked


def is_command(text: str) -> bool:
    """Say whether a line is something to type into a shell or a database."""
    text = PROMPT.sub("", text.strip(), count=1)
    word = text.split(maxsplit=1)[0].lower() if text else ""
    return word in PROGRAMS or bool(
        re.match(r"(?:\./|~/|/(?:usr|opt|bin|srv|etc)/)[\w./-]+", text) or SQL.fullmatch(text)
    )


def typed_in(text: str) -> list[str]:
    """Return the commands that stand between backquotes within a sentence."""
    return [typed for typed in SPAN.findall(text) if is_command(typed) and " " in typed.strip()]


def known(command: str) -> Fields | None:
    """Return the step that does exactly what a command does, or None: then a person types it."""
    gaps = [found[0] for found in GAP.finditer(command)]
    for number, gap in enumerate(gaps):
        command = command.replace(gap, f"GAP{number}", 1)
    try:
        words = shlex.split(command.strip().removeprefix("$ "))
    except ValueError:
        return None
    if words[:1] == ["npx"]:
        words = words[1:]
    if not words or any(character in command for character in "|;&<>$\n\\("):
        return None
    if words[0] in ("vercel", "vc") and words[1:2] == ["rollback"]:
        rest = [word for word in words[2:] if word not in ("-y", "--yes")]
        return {"use": "hosting.rollback", "with": {"deployment": HERE}} if rest in ([], ["GAP0"]) else None
    return _looked_at(words[1:], gaps) if words[0] == "curl" else None


def _looked_at(words: list[str], gaps: list[str]) -> Fields | None:
    """Return the check that asks what `curl` asks: a public address, without a body, a header or a secret."""
    addresses = [word for word in words if not word.startswith("-")]
    options = [word for word in words if word.startswith("-")]
    if len(addresses) != 1 or any(set(option[1:]) - QUIET for option in options):
        return None
    address = addresses[0]
    if gaps == [HOME] and address.startswith("GAP0"):
        return {"check": {"path": address.removeprefix("GAP0") or "/", "within_seconds": 180}}
    try:
        parts = urlsplit(address)
        port = parts.port
    except ValueError:
        return None
    host = parts.hostname or ""
    if gaps or parts.scheme != "https" or port or "@" in parts.netloc or "." not in host or INSIDE.search(host):
        return None
    return {"check": {"url": literal(address), "within_seconds": 180}}


@dataclass(frozen=True)
class Offer:
    """Something that the portal could do instead of a person: in words, as steps, and what the proposer fills in."""

    key: str
    title: str
    steps: tuple[Fields, ...]
    inputs: Mapping[str, Fields] = field(default_factory=dict)


def offers(text: str) -> list[Offer]:
    """Return what the portal could do instead of a text; nothing that the text forbids."""
    said = [part for part in re.split(r"(?<=[.!?])\s+|\n", text) if part.strip() and not NO.search(part)]
    found: dict[str, Offer] = {}
    for words, make in OFFERS:
        if hit := next(filter(None, map(words.search, said)), None):
            offer = make(hit)
            found.setdefault(offer.key, offer)
    return list(found.values())


def is_offered(key: str) -> bool:
    """Say whether some text could get an offer of this key."""
    return key in OFFERED


def _offer(title: str, *steps: Fields, **inputs: Fields) -> Callable[[re.Match[str]], Offer]:
    key = str(steps[0].get("use") or steps[0]["check"]["use"])
    return lambda hit: Offer(key, title, steps, inputs)


def _keys(hit: re.Match[str]) -> Offer:
    step = {"use": "cache.delete_prefix", "with": {"prefix": literal(hit[1])}}
    return Offer("cache.delete_prefix", f"Delete the cache's keys that begin with “{hit[1]}”", (step,))


def _flag(hit: re.Match[str]) -> Offer:
    step = {"use": "flags.flags_off", "with": {"flags": [hit[1]]}}
    return Offer("flags.flags_off", f"Turn off the flag {hit[1]}", (step,))


def _post(hit: re.Match[str]) -> Offer:
    text = "{playbook.name}: {incident.title}. {rollback.url}"
    step = {"use": "chat.post", "with": {"text": text, "channel": hit[1]}}
    return Offer("chat.post", f"Write in {hit[1]} what goes back and why", (step,))


def _alias(hit: re.Match[str]) -> Offer:
    step = {"use": "hosting.switch_alias", "with": {"alias": hit[1], "deployment": HERE}}
    return Offer("hosting.switch_alias", f"Lead {hit[1]} to the chosen deployment", (step,))


def _script(hit: re.Match[str]) -> Offer:
    name = hit[1].replace(":", "-").lower()
    role = "database" if re.search(r"db|migrat|schema", name) else "backend"
    return Offer(
        f"{role}.run",
        f"Run the command “{name}”, once your operator allows it",
        ({"use": f"{role}.run", "with": {"command": name}},),
    )


NEEDED: Fields = {"required": True}
OFFERS: tuple[tuple[re.Pattern[str], Callable[[re.Match[str]], Offer]], ...] = tuple(
    (re.compile(words, re.IGNORECASE), make)
    for words, make in (
        (
            r"vercel (?:rollback|promote)\b|promote (?:the |to )?(?:previous|last|old|production)|instant rollback",
            _offer("Put the chosen deployment back", {"use": "hosting.rollback", "with": {"deployment": HERE}}),
        ),
        (r"vercel alias set +(?:<[^<>]+>|\[[^\[\]]+\]|\S+) +([\w.-]+\.[a-z]{2,})", _alias),
        (r"redis-cli\b.*--pattern +['\"]?([^'\"*\s]+)\*.*\b(?:unlink|del)\b", _keys),
        (
            r"\b(?:clear|purge|flush|invalidate)\b[\w ]{0,30}\bcaches?\b",
            _offer(
                "Delete keys of the cache by their beginning",
                {"use": "cache.delete_prefix", "with": {"prefix": "{inputs.cache_prefix}"}},
                cache_prefix={"title": "What the keys to clear begin with"} | NEEDED,
            ),
        ),
        (
            r"\bgit revert\b|\brevert (?:the |a |this )?(?:\w+ )?(?:pull request|pr|merge request|merge"
            r"|commit|change)\b",
            _offer(
                "Revert a pull request on GitHub, and merge that",
                {"use": "code.revert_pull_request", "with": {"pull_request": "{inputs.pull_request}"}},
                {
                    "name": "Merge the revert",
                    "use": "code.merge_pull_request",
                    "with": {"reverts": "{inputs.pull_request}"},
                },
                pull_request={"title": "Pull request to revert"} | NEEDED,
            ),
        ),
        (
            r"(?:enable|turn on|put up|switch on) (?:the )?maintenance",
            _offer("Put the maintenance page up", {"use": "hosting.maintenance_on", "turns_on": "maintenance"}),
        ),
        (
            r"(?:disable|turn off|take down|remove|switch off) (?:the )?maintenance",
            _offer("Take the maintenance page down", {"use": "hosting.maintenance_off", "turns_off": "maintenance"}),
        ),
        (r"(?:disable|turn off|switch off) (?:the )?(?:feature )?(?:flag )?`([\w.-]{2,60})`", _flag),
        (
            r"(?:disable|turn off|switch off)[^.\n]{0,30}\bflags?\b",
            _offer(
                "Turn off the flags of the release",
                {"use": "flags.flags_off", "with": {"flags": "{release.flags}"}, "only_if": ["release.flags"]},
            ),
        ),
        (
            r"environment variables?\b[^.\n]{0,40}\b(?:previous|old|back)|(?:previous"
            r"|old) value[^.\n]{0,30}\benvironment variable",
            _offer(
                "Put one variable of the hosting back",
                {"use": "hosting.put_variable_back", "with": {"variable": "{inputs.variable}"}},
                variable={"title": "Variable to put back"} | NEEDED,
            ),
        ),
        (
            r"psql\b.{0,300}? -f +\S+",
            _offer(
                "Run SQL that the proposer pastes",
                {"use": "database.run_script", "with": {"script": "{inputs.script}"}},
                script={"title": "SQL to run"} | NEEDED,
            ),
        ),
        (
            r"\b(?:npm|pnpm|yarn|bun) (?:run )?((?:[a-z-]+:)*(?:[a-z-]*(?:rollback|migrat|cache|clear"
            r"|revert))[a-z:-]*)",
            _script,
        ),
        (r"(?:notify|announce|tell|post|message|write|slack)\b[^\n]{0,80}(#[a-z][\w-]{1,60})", _post),
    )
)
OFFERED = frozenset(
    """
    hosting.rollback hosting.switch_alias cache.delete_prefix code.revert_pull_request hosting.maintenance_on
    hosting.maintenance_off flags.flags_off hosting.put_variable_back database.run_script database.run
    backend.run chat.post
    """.split()  # noqa: SIM905 - a long list reads best as words
)
