"""What a document says beside the steps: when to use it, who agrees, whom to call, what follows."""

from __future__ import annotations

import re
from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import Any

from apps.playbooks.documents.blocks import Block, Kind
from apps.playbooks.documents.facts import fact_in
from apps.playbooks.documents.measures import due_in, minutes_in, severity_in, share_in, triggers_in
from apps.playbooks.documents.people import approvals, contact, roles_in
from apps.playbooks.documents.placeholders import Gaps, literal
from apps.playbooks.documents.places import Place, Placed
from apps.playbooks.documents.steps import text_of
from apps.playbooks.documents.topics import GO_BACK, MARKUP, NO, SYMBOLS, plain_title

Fields = dict[str, Any]
BOX = re.compile(r"^\s*(?:[-*+]\s+)?\[[ xX]\]\s*")
LONGEST_ITEM = 480
LONGEST_BACKGROUND = 9_500
COMMON = frozenset(["immediate", "deployment", "procedure", "option", "switch", "from", "with", "instant", "steps"])
WRONG = (
    ("outage", r"down\b|outage|crash|fails? to start"),
    ("sign-in", r"auth|sign-?in|log-?in"),
    ("payments", r"payment|checkout|\bpay\b"),
    ("data", r"data(?:base)? (?:corrupt|loss|integrity)|corruption"),
    ("security", r"security|vulnerab|privacy"),
    ("errors", r"error rate|requests fail"),
    ("slow", r"performance|slow|response time"),
    ("appearance", r"ui/ux|appearance|layout|typo"),
)
WHENS = (
    (
        "before",
        re.compile(
            r"^before\b|\bbefore (?:the )?(?:run|rollback|start|you)|beforehand|\bpre-|preparation", re.IGNORECASE
        ),
    ),
    ("during", re.compile(r"\bduring\b|\bquick\b", re.IGNORECASE)),
)
REQUIRES = re.compile(
    r"\b(?:requires?|needs?|only with|must have)\b[^.\n]{0,60}\b(?:approv|consent|sign-?off|authori)", re.IGNORECASE
)
LOST = re.compile(r"\b(?:will be|is|are|gets?) (?:permanently )?(?:lost|gone|deleted|overwritten)\b", re.IGNORECASE)
TEMPLATE = re.compile(r" templates?$", re.IGNORECASE)
LATER = re.compile(
    r"\b(?:later|next (?:sprint|release|day)|scheduled|backlog|fix it|no action|später|plus tard|después"
    r"|depois|dopo)\b",
    re.I,
)
HOTFIX = re.compile(r"hot ?fix|fix forward|forward fix|patch", re.IGNORECASE)
PROMISE = re.compile(r"(update\w*[^.\n]{0,40}?\b(?:in|every) +)([0-9]{1,4})( minutes?)", re.IGNORECASE)
SAID = re.compile(r"^([^:\n]{2,80}): *[\"“](.+?)[\"”]\.?$", re.DOTALL)
SUBJECT = re.compile(r"\ASubject: *([^\n]+)\n+")
OUTSIDE = re.compile(r"external|agenc|client|customer|user|public|e-?mail", re.IGNORECASE)
WHAT = {
    Place.SUMMARY: "What it is about, in a few words.",
    Place.WHEN: "When to use it.",
    Place.WHEN_NOT: "When not to use it.",
    Place.APPROVAL: "Who must approve.",
    Place.CONTACT: "Whom to call.",
    Place.NEEDED: "What must be true for it to work.",
    Place.LOSS: "A loss: whoever approves accepts it by name.",
    Place.RULE: "A rule for decisions.",
    Place.MESSAGE: "A message, ready to send.",
    Place.AFTER: "Something to tick afterwards.",
    Place.RECORD: "Where it is written down afterwards.",
}


@dataclass
class Guidance:
    """Collects the fields of one draft. What cannot be read surely joins the background as the author's text."""

    from_zero: bool = False  # the document's severities begin with SEV0
    name: str = ""
    names: tuple[str, ...] = ()  # those of all drafts of the document
    fields: Fields = field(default_factory=dict)
    background: list[Placed] = field(default_factory=list)
    required: list[str] = field(default_factory=list)
    gaps: Gaps = field(default_factory=Gaps)
    decide: dict[int, str] = field(default_factory=dict)  # what somebody still has to say about a line
    elsewhere: set[int] = field(default_factory=set)  # lines that are about another draft
    said: dict[int, str] = field(default_factory=dict)  # where a line went, if not where its place says

    def read(self, placed: Sequence[Placed]) -> Fields:
        """Return the fields that these blocks say, in the order of the document."""
        agreed = [one for one in placed if one.place is Place.APPROVAL]
        for one in placed:
            if one.place is Place.BACKGROUND:
                self.background.append(one)
            elif one.place is not Place.APPROVAL and one.place in WHAT:
                getattr(self, f"_{one.place.value}")(one, plain(one.block))
        if agreed:
            self._approvals(agreed)
        if self.required:  # what a procedure says of itself stands, whatever holds for the others
            self.fields["approvals"] = {"all_of": list(dict.fromkeys(self.required))}
        self._close()
        return self.fields

    def _summary(self, one: Placed, text: str) -> None:
        left = []
        for line in one.block.text.split("\n"):
            if fact := fact_in(line):
                self.fields["recovery"] = fact | self.fields.get("recovery", {})
            else:
                left.append(line)
        if not left:
            self.said[one.block.first] = "What it costs, and what it is for."
        else:
            text = " ".join(filter(None, (self.fields.get("summary"), plain_text("\n".join(left)))))
            self.fields["summary"] = text[:LONGEST_BACKGROUND]

    def _when(self, one: Placed, text: str) -> None:
        if measured := triggers_in(text):
            self._add("triggers", *measured)
            self.said[one.block.first] = "A trigger with its threshold."
        else:
            self._add("when_to_use", text)

    def _when_not(self, one: Placed, text: str) -> None:
        self._add("when_not_to_use", text)

    def _needed(self, one: Placed, text: str) -> None:
        """Take a condition or a warning; what is lost is accepted by name, and who must approve is asked."""
        for line in map(plain_text, one.block.text.split("\n")):
            if REQUIRES.search(line):
                self.required.extend(roles_in(line))
            if LOST.search(line) and not NO.search(line):
                self._add("losses", literal(line))
        self._add("safeguards", text)

    def _record(self, one: Placed, text: str) -> None:
        self._add("records", text)

    def _loss(self, one: Placed, text: str) -> None:
        if NO.search(text) or re.fullmatch(
            r"\W*(?:none|nothing|keiner?|aucune?|ninguna?|nenhuma?|nessuna?|geen|なし|없음)\W*", text, re.I
        ):
            self._to_background(one)
        else:
            self._add("losses", literal(text))

    def _after(self, one: Placed, text: str) -> None:
        title = one.under[:120] or "Afterwards"
        known = self.fields.setdefault("checklists", [])
        checklist = next((each for each in known if each["title"] == title), None)
        if checklist is None:
            when = next((when for when, words in WHENS if words.search(title)), "after")
            known.append(checklist := {"title": title, "when": when, "items": []})
        checklist["items"].append({"text": text[:LONGEST_ITEM]} | (due_in(text) or due_in(title)))

    def _contact(self, one: Placed, text: str) -> None:
        cells = one.block.cells or re.split(r"\s[-–—|]\s|:\s|,\s|\n", text)
        if found := contact([plain_text(cell).strip() for cell in cells], one.block.heads, one.under):
            self._add("contacts", found)
            return
        if (roles := roles_in(text)) and (minutes := minutes_in(text)):
            self.fields.setdefault("approvals", {}).setdefault("ladder", []).append(
                {"minutes": minutes, "roles": roles}
            )
            self.said[one.block.first] = "Who is called when nobody has decided."
            return
        self._to_background(one)
        if re.search(r"\[[^\[\]]+\]|<[^<>]+>", one.block.text):
            self.decide[one.block.first] = (
                "Nobody can be reached here yet: write names, numbers and addresses into the contacts."
            )

    def _approvals(self, said: Sequence[Placed]) -> None:
        """Read who agrees from all that is said about it; texts that name nobody stay where approvers read them."""
        found, open_question = approvals([(one.under, plain(one.block)) for one in said])
        self.fields["approvals"] = found | self.fields.get("approvals", {})
        for one in said:
            if not roles_in(one.block.text) or open_question:
                self._add("safeguards", plain(one.block))
        if open_question:
            self.decide[said[0].block.first] = open_question

    def _rule(self, one: Placed, text: str) -> None:
        """Read a row of a decision matrix; one that does not say what is done stays text."""
        cells = {head.lower(): plain_text(cell) for head, cell in zip(one.block.heads, one.block.cells, strict=False)}
        action = _cell(cells, "action|type|do$|decision|response$|rollback|maßnahme|acción|ação|対応|조치")
        share = _cell(cells, "impact|users|affected")
        level = _cell(cells, "severity|priority|schwere|gravit|重要度|심각도")
        issue = (
            _cell(cells, "^(?!.*severity).*(?:issue|what|problem|symptom|scenario|condition)")
            or (share and f"{share} affected")
            or next(iter(cells.values()), "")
        )
        severity = severity_in(level, from_zero=self.from_zero, is_cell=True)
        way = "hotfix" if HOTFIX.search(action) else "later" if LATER.search(action) else ""
        meant = self.names[0] if way and self.names else _closest(action, self.names)
        if meant and meant != self.name:
            self.elsewhere.add(one.block.first)
            return
        way = way or ("this" if meant or (len(self.names) < 2 and GO_BACK.search(action)) else "")
        if not way or not severity:
            self._to_background(one)
            self.decide[one.block.first] = (
                "Which severity is this, and what is done then? Add it to the rules for decisions."
            )
            return
        reply = _cell(cells, "time|within")
        minutes = 0 if re.match(r"immediate|at once|sofort", reply, re.IGNORECASE) else minutes_in(reply)
        rule: Fields = {
            "issue": issue,
            "wrong": [name for name, words in WRONG if re.search(words, issue, re.IGNORECASE)],
        }
        rule |= share_in(share) | {"severity": severity, "choose": way}
        if minutes is not None:
            rule["respond_minutes"] = minutes
        self._add("decisions", {name: value for name, value in rule.items() if value not in ([], "this")})

    def _message(self, one: Placed, text: str) -> None:
        """Add a text ready to send; the time of its next update is kept in one place and printed where promised."""
        name, words = one.under, re.sub(r"\A```[^\n]*\n|\n`{3,}\Z", "", one.block.text)
        if said := SAID.match(text):
            name, words = said[1], said[2]
        elif one.block.kind is not Kind.CODE:
            self._after(one, text)
            self.said[one.block.first] = WHAT[Place.AFTER]
            return
        if promise := PROMISE.search(words):
            self.fields.setdefault("update_cadence_minutes", max(1, int(promise[2])))
            words = PROMISE.sub(r"\1CADENCE\3", words)
        subject = SUBJECT.match(words)
        words = self.gaps.fill(SUBJECT.sub("", words), sent=True)
        message = {
            "name": TEMPLATE.sub("", name)[:120] or "Message",
            "text": words.replace("CADENCE", "{playbook.update_cadence_minutes}"),
        }
        if subject:
            message["subject"] = self.gaps.fill(subject[1], sent=True)[:120]
        if subject or OUTSIDE.search(name):
            message["audience"] = "public"
        known = sum(one["name"].startswith(message["name"]) for one in self.fields.get("messages", []))
        message["name"] += f" ({known + 1})" if known else ""
        self._add("messages", message)

    def _to_background(self, one: Placed) -> None:
        self.background.append(one)
        self.said[one.block.first] = "Background, in the author's words."

    def _add(self, name: str, *values: Any) -> None:
        known = self.fields.setdefault(name, [])
        known.extend(value for value in values if value and value not in known)

    def _close(self) -> None:
        """Put the background together, each passage below its heading."""
        said = [one for one in self.background if one.block.kind is not Kind.HEADING]
        named = {line for one in said for line in one.around}
        if passages := [one for one in self.background if one in said or one.block.first in named]:
            text = text_of(sorted(passages, key=lambda one: one.block.first), is_step=False)
            self.fields["background"] = text[:LONGEST_BACKGROUND]
        for one in self.background:
            if one.block.kind is Kind.HEADING and one.block.first not in named:
                self.elsewhere.add(one.block.first)  # what stood below it is in another field
        if self.gaps.inputs:
            self.fields["inputs"] = self.gaps.inputs


def _closest(action: str, names: Sequence[str]) -> str:
    """Return the procedure that an action names by a word of its own; empty where it names none, or two."""
    wanted = _own_words(action)
    shared = {name: len(wanted & _own_words(name)) for name in names}
    most = max(shared.values(), default=0)
    found = [name for name, count in shared.items() if count == most]
    return found[0] if most and len(found) == 1 else ""


def _own_words(text: str) -> set[str]:
    return {word[:6] for word in re.findall(r"[^\W\d_]{4,}", GO_BACK.sub("", text.lower())) if word not in COMMON}


def plain(block: Block) -> str:
    """Return what a block says, without marks; a row of a table is told with its heads."""
    if block.cells:
        pairs = zip(block.heads, block.cells, strict=False)
        return ", ".join(
            f"{plain_title(head)}: {plain_text(cell)}" if at else plain_text(cell)
            for at, (head, cell) in enumerate(pairs)
            if cell
        )
    return plain_text(block.text)


def plain_text(text: str) -> str:
    """Return the words of some Markdown on one line; what is nested in an entry follows it."""
    lines = [BOX.sub("- " if at else "", line).strip() for at, line in enumerate(text.strip().split("\n"))]
    words, listed = "", False
    for line in filter(None, lines):
        nested = re.match(r"(?:[-*+]|\d+[.)])\s+", line)
        said = SYMBOLS.sub(
            "", MARKUP.sub(lambda found: found[1] or "", line[nested.end() :] if nested else line)
        ).strip()
        between = (", " if listed else ": ") if nested and words and not words.endswith((":", ".", ",", "?")) else " "
        listed = listed or bool(nested)
        words = f"{words}{between}{said}" if words else said
    return words


def _cell(cells: dict[str, str], words: str) -> str:
    return next((cell for name, cell in cells.items() if re.search(words, name)), "")
