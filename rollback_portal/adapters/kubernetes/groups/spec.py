"""Parse the `workload` setting as a group: a list of workloads or a label selector. No I/O."""

from __future__ import annotations

import re
from dataclasses import dataclass
from itertools import zip_longest

from rollback_portal.adapters.kubernetes import client
from rollback_portal.adapters.kubernetes.workloads.resources import (
    DEPLOYMENT,
    HELM,
    WorkloadKind,
    WorkloadRef,
    get_workload_ref,
    parse_kind,
)
from rollback_portal.sdk.account_identity.account import Account
from rollback_portal.sdk.contract import ConnectionConfig, ProviderError
from rollback_portal.sdk.outcomes import sanitise_text

CRON_JOB = WorkloadKind("cronjob", "CronJob", "cronjobs", "cj", "/apis/batch/v1")
MAX_MEMBERS = 20  # every poll reads each member
SELECTOR_PREFIX_RE = re.compile(r"(?:-l|--selector)[\s=]+|selector\s*[:/]\s*")
LABEL_KEY = r"(?:[a-z0-9][a-z0-9.-]*/)?[A-Za-z0-9][A-Za-z0-9_.-]*"
LABEL_VALUE = r"[A-Za-z0-9_.-]*"
POSITIVE_TERM_RE = re.compile(rf"{LABEL_KEY}(?:={LABEL_VALUE}| in \({LABEL_VALUE}(?:,{LABEL_VALUE})*\))?")
NEGATIVE_TERM_RE = re.compile(
    rf"!{LABEL_KEY}|{LABEL_KEY}(?:!={LABEL_VALUE}| notin \({LABEL_VALUE}(?:,{LABEL_VALUE})*\))"
)


@dataclass(frozen=True)
class GroupSpec:
    """The workloads of a connection: either `refs` or a `selector` on the workloads' own labels."""

    namespace: str
    refs: tuple[WorkloadRef, ...] = ()
    selector: str = ""

    def __str__(self) -> str:
        return self.selector or ", ".join(map(str, self.refs))


def is_group(access: ConnectionConfig) -> bool:
    """Return True unless the setting names one workload with a revision history, or one Helm release."""
    return _is_group_notation(str(access.settings.get("workload") or ""))


def get_spec(access: ConnectionConfig) -> GroupSpec:
    """Parse the connection's settings. A single workload or Helm release is a list of one. Raises ProviderError."""
    if not is_group(access):
        ref = get_workload_ref(access)
        return GroupSpec(ref.namespace, (ref,))
    namespace = client.require_valid_name(access.settings.get("namespace"), "a namespace")
    return _parse(str(access.settings.get("workload") or ""), namespace)


def validate(setting: str) -> None:
    """Raise ValueError if the setting is an invalid list or selector."""
    try:
        if _is_group_notation(setting):
            _parse(setting, "")  # the namespace does not affect validity
    except ProviderError as error:
        raise ValueError(str(error)) from None


def parse_list(text: str, namespace: str) -> tuple[WorkloadRef, ...]:
    """Parse workloads separated by commas or whitespace, without duplicates. Raises ProviderError."""
    refs = [
        WorkloadRef(_parse_member_kind(kind), namespace, client.require_valid_name(name, "a workload name"))
        for kind, name in _split_list(text)
    ]
    return tuple(dict.fromkeys(refs))


def list_accounts(provider_slug: str, url: str, spec: GroupSpec) -> tuple[Account, ...]:
    """Return the identities by which the portal detects that two connections cover the same workload.

    An identity (`Account`) that has no names matches every other one with the same first argument.
    """
    namespace_key = f"{provider_slug} {url} {spec.namespace}"
    if spec.selector:  # it may select any workload in the namespace
        return (Account.from_names(namespace_key, url),)
    for_matching_by_name = [
        Account.from_names(provider_slug, url, account=f"{url} {spec.namespace} {ref}") for ref in spec.refs
    ]
    for_matching_selectors = [Account.from_names(namespace_key, url, workload=str(ref)) for ref in spec.refs]
    return (*for_matching_by_name, *for_matching_selectors)


def _is_group_notation(text: str) -> bool:
    """Return whether the workload setting is a selector or a list. A CronJob is valid only in a list, so it counts."""
    if _is_selector(text):
        return True
    entries = _split_list(text)
    has_separator = bool(re.search("[,;]", text))
    return len(entries) > 1 or has_separator or any(_is_cron_job(kind) for kind, _ in entries)


def _is_selector(text: str) -> bool:
    return bool(SELECTOR_PREFIX_RE.match(text.strip()) or re.search(r"[=(!]", text))


def _parse(text: str, namespace: str) -> GroupSpec:
    if _is_selector(text):
        return GroupSpec(namespace, selector=_parse_selector(text))
    refs = parse_list(text, namespace)
    if len(refs) > MAX_MEMBERS:
        raise ProviderError(f"A connection can cover at most {MAX_MEMBERS} workloads, but {len(refs)} are listed.")
    if all(ref.kind is CRON_JOB for ref in refs):
        raise ProviderError(
            "List at least one workload with a revision history, which CronJobs do not have. For example: "
            "deployment/web, cronjob/report."
        )
    return GroupSpec(namespace, refs)


def _parse_selector(text: str) -> str:
    """Return the selector in canonical form. Raises ProviderError."""
    selector = text.strip()
    if prefix := SELECTOR_PREFIX_RE.match(selector):  # such as kubectl's "-l "
        selector = selector[prefix.end() :]
    selector = selector.strip("'\"").replace("==", "=")
    selector = " ".join(selector.split())
    selector = re.sub(r" ?(!=|[=,()]) ?", r"\1", selector)  # drop spaces around operators and punctuation
    raw_terms = re.split(r",(?![^(]*\))", selector)  # split on commas outside parentheses
    terms = [term.replace("(", " (") for term in raw_terms]  # restore the space in "in (a,b)"

    for term in terms:
        if not POSITIVE_TERM_RE.fullmatch(term) and not NEGATIVE_TERM_RE.fullmatch(term):
            raise ProviderError(
                f"“{sanitise_text(term)}” is not a valid label selector term. Enter either a selector, such as "
                "app.kubernetes.io/instance=shop, or a list of workloads."
            )
    if not any(POSITIVE_TERM_RE.fullmatch(term) for term in terms):
        raise ProviderError("The selector only excludes workloads. Add a label that they must have, such as app=shop.")
    return ",".join(sorted(set(terms)))


def _split_list(text: str) -> list[tuple[str, str]]:
    """Return (kind, name) pairs for text such as “web, statefulset/db”. The default kind is deployment.

    As with kubectl, a kind followed by bare names, as in “statefulset db cache”, applies to all of them.
    """
    entries = []
    for segment in re.split(r"[,;\n]", text):
        default_kind = DEPLOYMENT.name
        words = segment.split()
        for word, next_word in zip_longest(words, words[1:], fillvalue=""):
            precedes_bare_name = bool(next_word) and "/" not in next_word
            if "/" in word:
                kind, _, name = word.partition("/")
                entries.append((kind, name))
            elif precedes_bare_name and _is_kind(word):
                default_kind = word
            else:
                entries.append((default_kind, word))
    return entries


def _is_cron_job(kind: str) -> bool:
    return kind.lower().partition(".")[0] in (CRON_JOB.name, CRON_JOB.plural, CRON_JOB.short_name)


def _is_kind(word: str) -> bool:
    try:
        return _is_cron_job(word) or bool(parse_kind(word))
    except ProviderError:
        return False


def _parse_member_kind(name: str) -> WorkloadKind:
    kind = CRON_JOB if _is_cron_job(name) else parse_kind(name)
    if kind is HELM:
        raise ProviderError("A Helm release cannot be part of a list. It already covers all of its workloads.")
    return kind
