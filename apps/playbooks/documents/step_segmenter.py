"""How the blocks of one section tell steps: which of them begin one, and which belong to the one above."""

from __future__ import annotations

import re
from collections.abc import Iterator

from apps.playbooks.documents.blocks import Block, Kind
from apps.playbooks.documents.commands import typed_in
from apps.playbooks.documents.facts import are_facts
from apps.playbooks.documents.places import SAID, Place
from apps.playbooks.documents.procedures import Section, is_link_to_itself, is_step_table, tells
from apps.playbooks.documents.topics import STEP, Topic, plain_title, topic_of

OTHERWISE = re.compile(
    r"\W*(?:or|alternatively|oder|alternativ|ou bien|o bien|ou|oppure|of|または|또는)\b", re.IGNORECASE
)
HEAD = re.compile(r"(?:\*\*|__)([^*\n]{3,60}?)[:：]?(?:\*\*|__)")
BOX = re.compile(r"\[[ xX]\]\s")
LEAD = re.compile(r"(?:\*\*|__)[^*\n]+(?:\*\*|__)\s*(?:\([^()\n]*\))?\s*[:：]?|[^\n]{1,200}[:：](?:\*\*|__)?")
WARNS = re.compile(
    r"\W*(?:\[!(?:WARNING|CAUTION|IMPORTANT)\]|warning|caution|important|danger|critical|achtung|wichtig|warnung|attention|important"
    r"|atención|advertencia|importante|atenção|aviso|attenzione|let op|waarschuwing|注意|警告|重要|주의|경고"
    r"|중요)(?:\*\*|__)?\s*(?:[:：!\]]|\n|$)",
    re.IGNORECASE,
)
CASE = re.compile(
    r"\W*(?:if|when|in case|for (?:a|an|the|all|every)|or|alternatively|otherwise|option|wenn|falls|für"
    r"|oder|si|sinon|pour|ou|en caso|para|caso|se|per"
    r"|als|voor|of)\b|.{0,40}(?:場合|경우)",
    re.IGNORECASE,
)
FORBIDS = re.compile(
    r"\W*(?:please\s+)?(?:do\s+not|don['’]?t|never|avoid|must\s+not|(?:nicht|niemals|nie|kein\w*|ne|jamais|nunca|não|non|niet|nooit|no)\b)",
    re.I,
)
DECIDES = re.compile(
    r"severity|schwere|gravité|severidad|gravedad|severidade|gravità|ernst|priority|重要度|심각도", re.IGNORECASE
)
ACTS = re.compile(
    r"action|response|what to do|decision|rollback|maßnahme|acción|ação|azione|actie|対応|조치", re.IGNORECASE
)


class Telling:
    """What is open while the blocks of one section are read as steps."""

    def __init__(self, section: Section, *, begins: bool) -> None:
        self.section, self.begins = section, begins
        # In words: bullets and sentences are all there is.
        self.in_words = not any(tells(block) for one in section.walk() for block in one.blocks)
        self.lists = len({block.group or block.first for block in section.blocks if tells(block)})
        self.step = ""  # how the open step began: told, lead, case, entry, code
        self.topic: Place | None = None
        self.last: Block | None = None

    def place(self, block: Block, following: Block | None) -> tuple[Place | None, str]:
        """Return the place of the next block and the name of its step; None where it only says something."""
        last, self.last = self.last, block
        if (
            block.kind is Kind.CODE
            and not block.ordered
            and last
            and last.kind is Kind.ITEM
            and last.ordered
            and self.step
        ):
            return Place.PART, ""  # commands below a numbered entry are its own, also where nobody indented them
        if block.kind is Kind.TEXT and not block.ordered:
            return self._text(block, following)
        if block.kind in (Kind.ROW, Kind.HEAD) and not is_step_table(block.heads or block.cells):
            return (None if is_rule(block) or not self.step else Place.PART), ""
        if block.kind is Kind.HEAD:
            return Place.HEADING, ""
        if is_link_to_itself(block):
            return Place.OUT, ""
        if self.topic and (not tells(block) or self.topic is Place.BACKGROUND):
            return self.topic, ""
        if tells(block) or (self.in_words and block.kind is Kind.ITEM) or block.ordered:
            self.topic = None
            return self._deed(block)
        return (Place.PART if self.step else None), ""

    def _deed(self, block: Block) -> tuple[Place, str]:
        if self.step and (self.step in ("told", "case") or FORBIDS.match(block.text) or OTHERWISE.match(block.text)):
            return Place.PART, ""
        if block.kind is Kind.CODE and not block.ordered and self.step == "lead":
            self.step = "code"
            return Place.PART, ""
        self.step = "entry" if block.kind is not Kind.CODE or block.ordered else "code"
        return Place.STEP, ""

    def _text(self, block: Block, following: Block | None) -> tuple[Place | None, str]:
        if are_facts(block.text):
            return Place.SUMMARY, ""
        lead = is_lead(block)
        goes_on = following is not None and following.kind is not Kind.TEXT
        if STEP.match(plain_start(block.text)):
            self.step, self.topic = "told", None
            return Place.STEP, ""
        head = HEAD.match(block.text)
        topic = topic_of(head[1]) if head else topic_of(block.text) if lead and goes_on else None
        said = SAID.get(topic) if topic else None
        if head and said and not lead and topic is not Topic.BACKGROUND:
            return said, ""  # “**When to use**: …”, in one line
        if head and topic is not Topic.BACKGROUND and not (lead and goes_on):
            said = None
        if said and (topic is Topic.BACKGROUND or (following is not None and not tells(following))):
            self.topic = said
            return (Place.BACKGROUND if topic is Topic.BACKGROUND else Place.HEADING), ""
        self.topic = None
        if topic is Topic.PROOF and following is not None and not tells(following):
            self.step = "told"
            return Place.STEP, ""
        if goes_on and following is not None and tells(following) and (lead or following.kind is Kind.CODE):
            return self._before_deed(block, following)
        if self.in_words and typed_in(block.text):
            self.step = "entry"
            return Place.STEP, ""
        return (Place.PART if self.step else None), ""

    def _before_deed(self, block: Block, following: Block) -> tuple[Place | None, str]:
        """Place the words right above a command or a numbered list: they name it, or say in which case it is done."""
        if CASE.match(plain_start(block.text)):
            if self.step == "case":
                return Place.PART, ""
            if self.begins and not self.step and following.ordered and self.lists == 1:
                return Place.WHEN, ""  # it says when all of the steps are done
            self.step = "case"
            return Place.STEP, self.section.title
        if following.kind is Kind.CODE and not following.ordered:
            self.step = "lead"
            return Place.STEP, ""
        self.step = ""
        return (Place.HEADING if is_lead(block) else None), ""


def plain_start(text: str) -> str:
    """Return the first line of a text without emphasis."""
    return re.sub(r"\*\*|__|^#+ ", "", text.partition("\n")[0]).strip()


def is_lead(block: Block) -> bool:
    """Say whether a text only names what stands below it."""
    return block.kind is Kind.TEXT and bool(LEAD.fullmatch(block.text))


def is_rule(block: Block) -> bool:
    """Say whether it is a row of a decision matrix: what is the matter, and what is done then."""
    heads = block.heads or block.cells
    return any(map(DECIDES.search, heads)) and any(map(ACTS.search, heads))


def with_leads(section: Section) -> Iterator[tuple[Block, str]]:
    """Yield the blocks of a section, each with the words that name it."""
    under = section.title
    for block in section.blocks:
        if is_lead(block):
            under = plain_title(block.text.partition("\n")[0])
        yield block, under
