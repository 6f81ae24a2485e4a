"""Extract approvers and contacts from a document. Ambiguous cases are left for the user to decide."""

from __future__ import annotations

import re
from collections.abc import Sequence
from typing import Any

from apps.playbooks.documents.measures import parse_max_minutes, parse_severity
from apps.playbooks.documents.topics import CONDITIONAL_RE, NEGATION_RE

Fields = dict[str, Any]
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
NO_APPROVAL_RE = re.compile(r"\b(?:no|without(?: any)?) approval", re.IGNORECASE)
APPROVAL_RE = re.compile(r"approv|consult|authori[sz]|agree", re.IGNORECASE)
CRITERIA_MET_RE = re.compile(r"\b(?:if|when) (?:the )?(?:rollback )?criteria (?:are |is )?met\b", re.IGNORECASE)
PRINTED_RULE_RE = re.compile(
    r"(?:At (P[0-3]): )?(?:(No approval required|Nobody has to (?:approve|agree))|"
    r"([\w +-]{2,300}) must (?:approve|agree)|"
    r"(?:Requires )?([0-9]{1,2}) of (?:the following|these): ([\w, -]{2,300}?))"
    r"(?:, within ([0-9]{1,5}) minutes)?\.(?: (?:Notify|Tell) ([\w +-]{2,300}) afterwards\.)?"
)
EMAIL_RE = re.compile(r"(?<![\w.+-])[\w.+-]{1,64}@[\w-]{1,63}(?:\.[\w-]{1,63}){1,10}")
PHONE_RE = re.compile(r"(?<![\w.])(?:\+|\()?[0-9][0-9 ()./-]{4,24}[0-9](?![\w])")
URL_RE = re.compile(r"https?://[^\s<>()\"|]+")
CONTACT_URL_RE = re.compile(
    r"slack|teams\.|pagerduty|opsgenie|zoom|meet\.|discord|support|status|telegram|whatsapp", re.IGNORECASE
)
CONTACT_LABEL_RE = re.compile(
    r"(?:name|who|role|phone|tel(?:ephone)?|e-?mail|contact|rolle|telefon|nom|nombre|téléphone|teléfono)", re.IGNORECASE
)


def find_roles(text: str) -> list[str]:
    """Return the unique slugs of the roles named in `text`, by first appearance."""
    return list(dict.fromkeys(slugify_role(match[0]) for match in ROLE_RE.finditer(text)))


def slugify_role(name: str) -> str:
    """Return a role's slug: “Eng Lead” becomes `engineering-lead`."""
    tokens = re.split(r"[\s-]+", name.lower().rstrip("s")) if "-call" not in name.lower() else name.lower().split()
    return "-".join(ABBREVIATIONS.get(token, token) for token in tokens)


def parse_approvals(passages: Sequence[tuple[str, str]]) -> tuple[Fields, str]:
    """Return the approval rule for `(label, text)` pairs, and a review prompt if the rule is uncertain."""
    rule, review_prompt = _infer_approval_rule(passages)
    known_roles = find_roles("\n".join(text for _, text in passages))
    # Remove known roles first, or the end of “Client Success Lead” would match as a custom role.
    custom_roles = [match[0] for _, text in passages for match in CUSTOM_ROLE_RE.finditer(ROLE_RE.sub(",", text))]
    if (
        rule
        and not review_prompt
        and (unknown_roles := [name for name in custom_roles if slugify_role(name) not in known_roles])
    ):
        return rule, f"Unknown role “{unknown_roles[0]}”. Set the required approvers manually."
    return rule, review_prompt


def _infer_approval_rule(passages: Sequence[tuple[str, str]]) -> tuple[Fields, str]:
    printed_rules = [match for _, text in passages if (match := PRINTED_RULE_RE.fullmatch(text))]
    if printed_rules:
        rules: Fields = {}
        for match in printed_rules:
            rule = _parse_printed_rule(match)
            rules |= {"by_severity": rules.get("by_severity", {}) | {match[1]: rule}} if match[1] else rule
        return rules, ""
    if severity_rules := _parse_severity_rules(passages):
        review_prompt = "Some severities may have no approvers listed. The draft uses the default approvers for those."
        return {"by_severity": severity_rules}, review_prompt
    role_passages = [pair for pair in passages if find_roles(pair[1])]
    passages = [pair for pair in role_passages if APPROVAL_RE.search(pair[1])] or role_passages or passages
    full_text = CRITERIA_MET_RE.sub(
        "", "\n".join([*dict.fromkeys(label for label, _ in passages), *(text for _, text in passages)])
    )
    roles = find_roles("\n".join(text for _, text in passages))
    if not roles:
        return {}, "No known role found. Set the required approvers manually."
    due_minutes = parse_max_minutes(full_text)
    deadline = {"due_minutes": due_minutes} if due_minutes else {}
    if NEGATION_RE.search(full_text) or CONDITIONAL_RE.search(full_text):
        approvers = {"all_of": roles} if len(roles) == 1 else {"any_of": roles}
        return approvers | deadline, "This rule is conditional. Set the required approvers, per severity if needed."
    if len(roles) == 1 or (ALL_OF_RE.search(full_text) and not ANY_OF_RE.search(full_text)):
        return {"all_of": roles} | deadline, ""
    if ANY_OF_RE.search(full_text) and not re.search(r"\bboth\b|\ball of\b|\bmust\b", full_text, re.IGNORECASE):
        return {"any_of": roles} | deadline, ""
    return {
        "all_of": roles
    } | deadline, "Could not determine whether one or all of these roles must approve. The draft requires all."


def _parse_severity_rules(passages: Sequence[tuple[str, str]]) -> Fields:
    """Return approval rules by severity, for passages whose label names a severity."""
    rules: Fields = {}
    for label, text in passages:
        severity, roles = parse_severity(label), find_roles(text)
        if severity and roles and NO_APPROVAL_RE.search(label):
            rules.setdefault(severity, {"all_of": []}).setdefault("told_after", []).extend(roles)
        elif severity and roles and APPROVAL_RE.search(label):
            rules.setdefault(severity, {"all_of": []})["all_of"].extend(roles)
    return rules


def _parse_printed_rule(match: re.Match[str]) -> Fields:
    """Parse the portal's print format, such as “At P1: CTO must approve, within 10 minutes.”"""
    _, no_approval, all_of, needed, any_of, due_minutes, notified_roles = match.groups()
    rule: Fields
    if no_approval:
        rule = {"all_of": []}
    elif all_of:
        rule = {"all_of": _split_role_slugs(all_of)}
    else:
        rule = {"any_of": _split_role_slugs(any_of)}
    return (
        rule
        | ({"needed": int(needed)} if needed and int(needed) > 1 else {})
        | ({"due_minutes": int(due_minutes)} if due_minutes else {})
        | ({"told_after": _split_role_slugs(notified_roles)} if notified_roles else {})
    )


def _split_role_slugs(names: str) -> list[str]:
    return ["-".join(name.lower().split()) for name in re.split(r" \+ |, ", names)]


def parse_contact(cells: Sequence[str], headers: Sequence[str], label: str) -> Fields | None:
    """Return a contact from a list item or table row, or None if it has no email, phone number or contact URL."""
    full_text = " | ".join(cells)
    email, url = EMAIL_RE.search(full_text), URL_RE.search(full_text)
    phone = PHONE_RE.search(URL_RE.sub(" ", EMAIL_RE.sub(" ", full_text)))
    if not (email or phone or (url and CONTACT_URL_RE.search(url[0]))):
        return None
    other_cells = [URL_RE.sub("", EMAIL_RE.sub("", PHONE_RE.sub("", cell))).strip(" :–—-,;()[]") for cell in cells]
    other_cells = [cell for cell in other_cells if cell and not CONTACT_LABEL_RE.fullmatch(cell)]
    name = other_cells[0] if other_cells else label or "Somebody"
    roles = find_roles(full_text) or find_roles(label)
    fields = {
        "name": name[:120],
        "role": roles[0] if roles else "",
        "reason": ", ".join(other_cells[1:])[:120],
        "phone": phone[0].strip() if phone else "",
        "email": email[0] if email else "",
        "url": url[0].rstrip(".,;") if url else "",
    }
    return {key: value for key, value in fields.items() if value}
