"""Extract approvers and contacts from a document. Ambiguous cases are left for the user to decide."""

from __future__ import annotations

import re
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any, NamedTuple

from apps.playbooks.file_format import MAX_NAME_LENGTH, MAX_WAIT_MINUTES
from apps.runbook_import.outline.topics import CONDITIONAL_RE, NEGATION_RE
from apps.runbook_import.text.blocks import Block
from apps.runbook_import.text.measures import parse_max_minutes, parse_severity
from apps.runbook_import.text.plain_text import block_to_text, cache_per_block, strip_markdown

ROLE_AREA_PATTERN = (
    r"technical|tech|engineering|eng|client success|customer success|product|team|incident|security"
    r"|reliability|on-?call|human|support"
    r"|operations|ops|release|data|database|platform|project|governance|service|shift|duty|quality|qa"
    r"|devops|site reliability|change|it"
)
ROLE_TITLE_PATTERN = (
    r"lead|leader|manager|engineer|partner|specialist|commander|owner|director|liaison|officer"
    r"|coordinator|administrator|admin|dba"
)
ROLE_RE = re.compile(
    (
        rf"\b(?:(?:{ROLE_AREA_PATTERN})[ -](?:{ROLE_TITLE_PATTERN})|founder|c[teiso]o|ciso|dba|vp engineering|head of "
        r"engineering)s?\b"
    ),
    re.IGNORECASE,
)
# A team-specific role, such as “payments lead”.
CUSTOM_ROLE_RE = re.compile(
    (
        rf"\b(?!(?:the|an?|our|your|their|this|that|one|any|each|every|both|and|or|by|from)\b)[a-z]{{2,20}} "
        rf"(?:{ROLE_TITLE_PATTERN})\b"
    ),
    re.IGNORECASE,
)
ABBREVIATIONS = {"eng": "engineering", "tech": "technical", "oncall": "on-call", "ops": "operations"}
ALL_OF_RE = re.compile(
    r"\bboth\b|\ball\b|\beach\b|\bevery\b|\band\b|\+|&|\bmust\b|\bbeide\b|\balle\b|\bund\b|\bet\b|\btous\b|\by\b|\btodos\b",
    re.I,
)
ANY_OF_RE = re.compile(
    r"\bany(?:one)?\b|\beither\b|\bone of\b|\bor\b|\bcan\b|\bmay\b|\boder\b|\bdarf\b|\bou\b|\bpeut\b"
    r"|\bpuede\b|\bpode\b",
    re.I,
)
NO_APPROVAL_RE = re.compile(r"\b(?:no|without(?: any)?) approval|\bauto-approved", re.IGNORECASE)
APPROVAL_RE = re.compile(
    r"approv|approuv|aprob|aprov|authori[stz]|agree|consent|sign[- ]?off|decide|genehmig|freigabe|zustimm",
    re.IGNORECASE,
)
DEMAND_RE = re.compile(r"approval|must (?:approve|agree)|consent|sign-?off|authori[sz]ation (?:from|by)", re.IGNORECASE)
CRITERIA_MET_RE = re.compile(r"\b(?:if|when) (?:the )?(?:rollback )?criteria (?:are |is )?met\b", re.IGNORECASE)
PRINTED_RULE_RE = re.compile(
    r"(?:At (P[0-3]): )?(?:(No approval required|Nobody has to (?:approve|agree))|"
    r"([\w +-]{2,300}) must (?:approve|agree)|"
    r"(?:Requires )?([0-9]{1,2}) of (?:the following|these): ([\w, -]{2,300}?))"
    r"(?:, within ([0-9]{1,5}) minutes)?\.(?: (?:Notify|Tell) ([\w +-]{2,300}) afterwards\.)?"
)
PRINTED_LEVEL_RE = re.compile(r"([\w -]{2,300}) \(([0-9]{1,4}) min\)")
EMAIL_RE = re.compile(r"(?<![\w.+-])[\w.+-]{1,64}@[\w-]{1,63}(?:\.[\w-]{1,63}){1,10}")
PHONE_RE = re.compile(r"(?<![\w.-])(?!\d{4}-\d\d-\d\d\b(?!-))(?:\+|\()?[0-9][0-9 ()./-]{4,24}[0-9](?![\w])")
URL_RE = re.compile(r"https?://[^\s<>()\"|]+")
CONTACT_SEPARATOR_RE = re.compile(r"\s[-–—|]\s|:\s|,\s|\s\((?=\D)")
CONTACT_URL_RE = re.compile(
    r"slack|teams\.|pagerduty|opsgenie|zoom|meet\.|discord|support|status|telegram|whatsapp", re.IGNORECASE
)
CONTACT_LABEL_RE = re.compile(
    r"(?:name|who|role|phone|tel(?:ephone)?|e-?mail|contact|rolle|telefon|nom|nombre|téléphone|teléfono)", re.IGNORECASE
)


@dataclass(frozen=True)
class _Passage:
    """What one block says about approvals. `roles` includes `unknown_roles`, and `severity` may be empty."""

    label: str
    text: str
    roles: tuple[str, ...]
    unknown_roles: tuple[str, ...]
    severity: str


def find_roles(text: str) -> list[str]:
    """Return the unique slugs of the roles named in `text`, by first appearance."""
    return list(dict.fromkeys(slugify_role(match[0]) for match in ROLE_RE.finditer(text)))


def slugify_role(name: str) -> str:
    """Return a role's slug: “Eng Lead” becomes `engineering-lead`."""
    tokens = re.split(r"[\s-]+", name.lower().rstrip("s")) if "-call" not in name.lower() else name.lower().split()
    return "-".join(ABBREVIATIONS.get(token, token) for token in tokens)


@cache_per_block
def find_required_roles(block: Block, label: str) -> list[str]:
    """Return the roles whose approval is required by the block or by the heading above it (`label`)."""
    is_table_row = bool(block.cells)
    lines = [block_to_text(block)] if is_table_row else block.text.split("\n")
    requirements = [line for line in (label, *lines) if DEMAND_RE.search(line) and not NEGATION_RE.search(line)]
    return find_roles("\n".join(requirements))


@cache_per_block
def names_only_approvers(block: Block) -> bool:
    """Return True if the block names approvers and says nothing else, as in “The CTO must approve”."""
    significant_words = re.findall(r"\w{5,}", ROLE_RE.sub("", block.text))  # skips “the”, “must” and the like
    names_role = bool(ROLE_RE.search(block.text))
    return names_role and all(APPROVAL_RE.match(word) for word in significant_words)


class ParsedApprovals(NamedTuple):
    """An approval rule, and a prompt to review it if it is uncertain."""

    rule: dict[str, Any]
    review_prompt: str = ""


def parse_approvals(labelled_blocks: Sequence[tuple[Block, str]]) -> ParsedApprovals:
    """Return the approval rule stated by the blocks, each paired with its label (the heading or lead-in above it).

    Try the portal's own export format, then per-severity rules, then free text.
    """
    passages = [_read_passage(block, label) for block, label in labelled_blocks]
    if printed_rule := _parse_printed_rules(passages):
        return ParsedApprovals(printed_rule)
    if severity_rules := _parse_severity_rules(passages):
        review_prompt = "Some severities may have no approvers listed. The draft uses the default approvers for those."
        return ParsedApprovals({"by_severity": severity_rules}, review_prompt)
    return _parse_free_text_rule(passages)


def _parse_free_text_rule(passages: Sequence[_Passage]) -> ParsedApprovals:
    """Infer the approvers from passages that name a role and mention approval in their text, or else their heading.

    Other passages are ignored, so that a list of escalation contacts is not mistaken for approvers.
    """
    role_passages = [passage for passage in passages if passage.roles]
    approval_passages = [passage for passage in role_passages if APPROVAL_RE.search(passage.text)]
    if not approval_passages:
        approval_passages = [passage for passage in role_passages if APPROVAL_RE.search(passage.label)]
    if approval_passages:
        return _infer_approval_rule(approval_passages)

    roles = _list_unique_roles(role_passages)
    problem = f"This does not say that {', '.join(roles)} must approve." if roles else "No role is named."
    return ParsedApprovals({}, f"{problem} The draft uses the default approvers.")


def _list_unique_roles(passages: Sequence[_Passage]) -> list[str]:
    return list(dict.fromkeys(role for passage in passages for role in passage.roles))


def _parse_printed_rules(passages: Sequence[_Passage]) -> dict[str, Any]:
    """Merge sentences generated by the portal's export, such as “At P1: CTO must approve.”, into one approval rule."""
    rule: dict[str, Any] = {}
    for passage in passages:
        match = PRINTED_RULE_RE.fullmatch(passage.text)
        if match is None:
            continue
        severity = match[1]
        if severity:
            rules_by_severity = rule.setdefault("by_severity", {})
            rules_by_severity.setdefault(severity, {}).update(_parse_printed_rule(match))
        else:
            rule.update(_parse_printed_rule(match))
    return rule


@cache_per_block
def _read_passage(block: Block, label: str) -> _Passage:
    """Extract the roles that a block names and the severity that they apply to. `label` is the heading above it."""
    text = block_to_text(block)
    role_text = text
    severity = parse_severity(label) if APPROVAL_RE.search(label) else ""  # as in “P1 approvers”
    row = zip(block.headers, block.cells, strict=False)
    approver_cells = [cell for header, cell in row if APPROVAL_RE.search(header)]
    if approver_cells:  # a row of an approval table, whose first cell gives the severity instead
        role_text = strip_markdown(", ".join(approver_cells))  # roles in other columns are only notified
        is_severity_column = bool(re.search("severity|priority", block.headers[0], re.IGNORECASE))
        # A word such as “High” counts as a severity only in a column that is headed as one.
        severity = parse_severity(block.cells[0], is_cell=is_severity_column)

    # Remove known roles first, or the end of “Client Success Lead” would match as a custom role.
    without_known_roles = ROLE_RE.sub(",", role_text)
    unknown_roles = tuple(match.group() for match in CUSTOM_ROLE_RE.finditer(without_known_roles))
    roles = find_roles(role_text) + [slugify_role(name) for name in unknown_roles]
    return _Passage(label, text, tuple(roles), unknown_roles, severity)


def _infer_approval_rule(passages: Sequence[_Passage]) -> ParsedApprovals:
    """Infer an approval rule from free text, with a prompt for the user to review it if it is uncertain."""
    unique_texts = dict.fromkeys(text for passage in passages for text in (passage.label, passage.text))
    text = CRITERIA_MET_RE.sub("", "\n".join(unique_texts))  # “if the criteria are met” is not a real condition
    roles = _list_unique_roles(passages)
    is_conditional = CONDITIONAL_RE.search(text)
    has_varying_approvers = is_conditional and len(roles) > 1
    if NEGATION_RE.search(text) or has_varying_approvers:  # a single rule cannot express exceptions
        return ParsedApprovals(
            {}, f"Approval by {', '.join(roles)} depends on conditions. The draft uses the default approvers."
        )

    mode = _infer_approval_mode(text) if len(roles) > 1 else "all_of"  # "all_of", "any_of", or None if ambiguous
    review_prompt = ""
    unknown_roles = [name for passage in passages for name in passage.unknown_roles]
    if unknown_roles:
        review_prompt = f"Unknown role “{unknown_roles[0]}”. Set the required approvers manually."
    elif is_conditional:
        review_prompt = f"Approval by {roles[0]} is needed only in some cases. The draft always requires it."
    elif mode is None:
        review_prompt = "Could not determine whether one or all of these roles must approve. The draft requires all."

    rule: dict[str, Any] = {mode or "all_of": roles}
    if due_minutes := parse_max_minutes(text):
        rule["due_minutes"] = min(due_minutes, MAX_WAIT_MINUTES)
    return ParsedApprovals(rule, review_prompt)


def _infer_approval_mode(text: str) -> str | None:
    """Return "any_of" for wording like “CTO or CEO”, "all_of" for “CTO and CEO”, or None if it is ambiguous."""
    if ANY_OF_RE.search(text):
        also_suggests_all = re.search(r"\b(?:both|all of|must)\b", text, re.IGNORECASE)
        return None if also_suggests_all else "any_of"
    return "all_of" if ALL_OF_RE.search(text) else None


def _parse_severity_rules(passages: Sequence[_Passage]) -> dict[str, Any]:
    """Return approval rules by severity, for passages whose label or table row names a severity."""
    rules: dict[str, Any] = {}
    for passage in passages:
        if passage.severity and passage.roles:
            rule = rules.setdefault(passage.severity, {"all_of": []})
            if NO_APPROVAL_RE.search(f"{passage.label}\n{passage.text}"):
                rule.setdefault("told_after", []).extend(passage.roles)  # these roles are notified afterwards
            else:
                rule["all_of"] = list(dict.fromkeys([*rule["all_of"], *passage.roles]))  # a repeat would add a vote
    return rules


def parse_printed_level(text: str) -> dict[str, Any]:
    """Parse an escalation level in the portal's print format, such as “Founder and CTO (10 min)”."""
    match = PRINTED_LEVEL_RE.fullmatch(text)
    return {"minutes": int(match[2]), "roles": _split_role_slugs(match[1])} if match else {}


def _parse_printed_rule(match: re.Match[str]) -> dict[str, Any]:
    """Parse the portal's print format, such as “At P1: CTO must approve, within 10 minutes.”"""
    _severity, no_approval, all_of, required_count, any_of, due_minutes, notified_roles = match.groups()
    rule: dict[str, Any]
    if no_approval:
        rule = {"all_of": []}
    elif all_of:
        rule = {"all_of": _split_role_slugs(all_of)}
    else:
        rule = {"any_of": _split_role_slugs(any_of)}
    if required_count and int(required_count) > 1:  # as in “Requires 2 of the following”
        rule["needed"] = int(required_count)
    if due_minutes:
        rule["due_minutes"] = int(due_minutes)
    if notified_roles:
        rule["told_after"] = _split_role_slugs(notified_roles)  # as in “Notify Support afterwards.”
    return rule


def _split_role_slugs(names: str) -> list[str]:
    return ["-".join(name.lower().split()) for name in re.split(r" \+ |, | and ", names)]


@cache_per_block
def parse_contact(block: Block, label: str) -> dict[str, Any] | None:
    """Return a contact from a list item or table row, or None if it has no email, phone number or contact URL."""
    if block.cells:
        cells = [strip_markdown(cell) for cell in block.cells]
    else:
        cells = CONTACT_SEPARATOR_RE.split(block_to_text(block))
    full_text = " | ".join(cells)
    email = EMAIL_RE.search(full_text)
    url = URL_RE.search(full_text)
    without_addresses = URL_RE.sub(" ", EMAIL_RE.sub(" ", full_text))  # their digits are not phone numbers
    phone = PHONE_RE.search(without_addresses)
    has_contact_url = url and CONTACT_URL_RE.search(url.group())
    if not (email or phone or has_contact_url):
        return None

    # The remaining text has the name, followed by the reasons to contact them.
    remainders = [_strip_contact_details(cell) for cell in cells]
    descriptions = [text for text in remainders if text and not CONTACT_LABEL_RE.fullmatch(text)]
    default_name = label or "Contact"
    name, *reasons = descriptions or [default_name]
    roles = find_roles(full_text) or find_roles(label)
    fields = {
        "name": name[:MAX_NAME_LENGTH],
        "role": roles[0] if roles else "",
        "reason": ", ".join(reasons)[:MAX_NAME_LENGTH],
        "phone": phone.group().strip() if phone else "",
        "email": email.group() if email else "",
        "url": url.group().rstrip(".,;") if url else "",
    }
    return {key: value for key, value in fields.items() if value}


def _strip_contact_details(text: str) -> str:
    for pattern in (PHONE_RE, EMAIL_RE, URL_RE):
        text = pattern.sub("", text)
    return text.strip(" :–—-,;()[]")
