"""Ask a public address a question and say whether the answer holds. Sends no credentials, follows no redirect.

Addresses are typed by people, so the rules of reference rows 38 to 42 apply: only https on its own port unless the
operator opened the address, at most 64 KB are read within 5 seconds, and no more than a few words are shown.
"""

from __future__ import annotations

import json
from collections.abc import Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, replace
from typing import Any
from urllib.parse import urljoin, urlsplit

from apps.deployments.models import Environment
from rollback_portal.sdk import http_client
from rollback_portal.sdk.contract import ProviderError

CHECK_SECONDS = 5.0
CHECK_BYTES = 64 * 1024
SHOWN = 200  # characters of an answer that may be shown
AT_ONCE = 64  # requests to the outside at the same time, over all environments
MOST_REQUESTS = 30  # of one round
ENOUGH = 20  # requests that a share of failures is told by
METHODS = frozenset({"GET", "HEAD", "POST"})
LIMITS = http_client.Limits(CHECK_SECONDS, CHECK_BYTES, cut=True, public_ports=frozenset({443}))

Reading = tuple[str, str]


@dataclass(frozen=True)
class Result:
    """What came of a check. `readings` are lines for people: (mark, text), a mark is done, failed or unknown.

    `unreadable` says that no whole answer came, so nothing is known about the service.
    """

    ok: bool
    message: str
    readings: tuple[Reading, ...] = ()
    status: int | None = None
    milliseconds: int | None = None
    unreadable: bool = False
    failing_percent: float | None = None  # of a round of requests, where one was made


@dataclass(frozen=True)
class Asked:
    """One request as a visitor makes it, and its end: an answer, or the sentence that says why there is none."""

    url: str
    answer: http_client.Answer | None
    problem: str = ""
    was_looked_up: bool = True  # False: its name is not known from here, which says nothing about the service

    @property
    def failed(self) -> bool:
        """Say whether a visitor would have seen an error: no answer, or a status of 400 and above."""
        return self.answer is None or self.answer.status >= 400

    @property
    def words(self) -> str:
        """What came of it: "/share answered 500"."""
        path = "/" + self.url.split("://", 1)[-1].partition("/")[2]
        return f"{path} answered {self.answer.status}" if self.answer else self.problem


def run_check(environment: Environment, check: Mapping[str, Any]) -> Result:
    """Ask once what a playbook's check asks: `{path | url, method, status, contains, header, json}`. Never raises.

    A `path` is joined to the environment's public address. Without `status` every 2xx counts. `{failing_percent}`
    asks, alone or once the rest holds, whether no more of the requests that the outside probe makes fail now.
    """
    url = address(environment, check)
    if not url:
        return Result(
            False,
            f"{environment} has no public address, so it cannot be checked. Enter one.",
            unreadable=True,
        )
    limit = check.get("failing_percent")
    if limit is not None and not (check.get("path") or check.get("url")):
        return _share_that_fails(environment, float(limit))
    answered = _ask_once(url, check)
    if limit is None or not answered.ok:
        return answered
    share = _share_that_fails(environment, float(limit))
    message = f"{answered.message} {share.message}"
    readings = answered.readings + share.readings
    return replace(answered, ok=share.ok, message=message, readings=readings, failing_percent=share.failing_percent)


def _ask_once(url: str, check: Mapping[str, Any]) -> Result:
    method = str(check.get("method") or "GET").upper()
    if method not in METHODS:
        return Result(False, f"A check cannot use the method {method}.", unreadable=True)
    try:
        answer = ask(url, method)
    except ProviderError as error:
        return Result(False, str(error), (("unknown", str(error)),), unreadable=True)
    readings = tuple(_judge(answer, check))
    ok = all(mark == "done" for mark, _ in readings)
    milliseconds = round(answer.seconds * 1000)
    return Result(ok, _sentence(url, answer, readings), readings, answer.status, milliseconds)


def address(environment: Environment, check: Mapping[str, Any]) -> str:
    """Return the whole address that a check asks, or an empty text when the environment has no public address."""
    if url := str(check.get("url") or ""):
        return url
    base = environment.public_url
    return urljoin(base.rstrip("/") + "/", str(check.get("path") or "/").lstrip("/")) if base else ""


def addresses(environment: Environment, least: int = 1) -> list[str]:
    """Return what a round asks for: each path of `environment.probe` so many `times`, else the path of the version.

    They are repeated until there are at least so many.
    """
    rule = environment.probe or {}
    given, times = rule.get("paths"), rule.get("times")
    paths = [path for path in given if isinstance(path, str)] if isinstance(given, list) else []
    paths = paths or [str((environment.serving or {}).get("path") or "/")]
    times = max(times if isinstance(times, int) and times > 0 else 1, -(-least // len(paths)))
    return [address(environment, {"path": path}) for path in (paths * times)[:MOST_REQUESTS]]


def ask_all(urls: Sequence[str]) -> list[Asked]:
    """Ask many addresses at once, as visitors do."""
    with ThreadPoolExecutor(min(AT_ONCE, len(urls) or 1), thread_name_prefix="probe") as threads:
        return list(threads.map(visit, urls))


def visit(url: str) -> Asked:
    """Ask an address as a visitor does, over a connection of its own. Never raises."""
    try:
        return Asked(url, ask(url))
    except http_client.NameUnknown as error:
        return Asked(url, None, str(error), was_looked_up=False)
    except ProviderError as error:
        return Asked(url, None, str(error))


def _share_that_fails(environment: Environment, limit: float) -> Result:
    """Make a round of requests now, so that nothing from before the change is in the number."""
    asked = ask_all(addresses(environment, ENOUGH))
    if not any(one.was_looked_up for one in asked):
        return Result(False, asked[0].problem, (("unknown", asked[0].problem),), unreadable=True)
    failed = [one for one in asked if one.failed]
    percent = 100.0 * len(failed) / len(asked)
    text = f"{len(failed)} of {len(asked)} requests failed, {percent:.3g} % (limit {limit:g} %)."
    text += f" {failed[0].words}." if failed else ""
    mark = "done" if percent <= limit else "failed"
    return Result(percent <= limit, text, ((mark, text),), failing_percent=percent)


def ask(url: str, method: str = "GET", limits: http_client.Limits = LIMITS) -> http_client.Answer:
    """Exchange one request without credentials. Raises ProviderError with a sentence."""
    shown = urlsplit(url)
    request = http_client.Request(
        shown.netloc or url[:100], method, url, {"Accept": "*/*", "Cache-Control": "no-cache"}
    )
    return http_client.send(request, limits)


def found(value: Any, wanted: Any) -> bool:
    """Say whether `value` contains what is `wanted`: an object each of whose members is there, anything else equal."""
    if isinstance(wanted, Mapping):
        return isinstance(value, Mapping) and all(k in value and found(value[k], v) for k, v in wanted.items())
    return isinstance(value, bool) == isinstance(wanted, bool) and bool(value == wanted)


def _judge(answer: http_client.Answer, check: Mapping[str, Any]) -> list[Reading]:
    readings = [_status(answer, check.get("status"))]
    if text := str(check.get("contains") or ""):
        there = text in answer.body.decode("utf-8", "replace")
        readings.append(_reading(there, f"says “{text}”", f"does not say “{text}”"))
    for name, wanted in _headers(check.get("header")).items():
        seen = answer.headers.get(name.lower())
        right = seen is not None and (not wanted or seen == wanted)
        readings.append(
            _reading(right, f"{name}: {seen}", f"{name} is {_quoted(seen)}, wanted {_quoted(wanted or 'any')}")
        )
    if (wanted_json := check.get("json")) is not None:
        readings.append(_json(answer, wanted_json))
    return readings


def _status(answer: http_client.Answer, wanted: Any) -> Reading:
    right = answer.status == int(wanted) if wanted else answer.ok
    return _reading(right, f"answered {answer.status}", f"answered {answer.status}, wanted {wanted or '2xx'}")


def _json(answer: http_client.Answer, wanted: Any) -> Reading:
    try:
        value = json.loads(answer.body)
    except (ValueError, RecursionError):
        return "failed", "did not answer with JSON"
    words = json.dumps(wanted, ensure_ascii=False)[:SHOWN]
    return _reading(found(value, wanted), f"has {words}", f"does not have {words}")


def _headers(wanted: Any) -> dict[str, str]:
    if isinstance(wanted, str) and wanted:
        name, _, value = wanted.partition(":")
        return {name.strip(): value.strip()}
    return {str(name): str(value) for name, value in wanted.items()} if isinstance(wanted, Mapping) else {}


def _reading(right: bool, yes: str, no: str) -> Reading:
    return ("done", yes) if right else ("failed", no)


def _quoted(text: Any) -> str:
    return "absent" if text is None else f"“{str(text)[:SHOWN]}”"


def _sentence(url: str, answer: http_client.Answer, readings: tuple[Reading, ...]) -> str:
    wrong = [text for mark, text in readings if mark == "failed"]
    place = urlsplit(url).path or "/"
    return f"{place} {'; '.join(wrong or [readings[0][1]])} in {answer.seconds * 1000:.0f} ms."
