"""One step of a document: the author's own words for a person, or one command that the portal knows as a whole."""

from __future__ import annotations

import re
from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import Any

from apps.playbooks.documents.blocks import OTHER_WAY, Block, Kind
from apps.playbooks.documents.commands import Offer, is_command, known, offers
from apps.playbooks.documents.placeholders import literal
from apps.playbooks.documents.places import Placed
from apps.playbooks.documents.step_risk import assess
from apps.playbooks.documents.step_segmenter import FORBIDS
from apps.playbooks.documents.topics import GO_BACK, IF, MARKUP, NO, STEP, SYMBOLS, Topic, plain_title, topic_of

Fields = dict[str, Any]
LONGEST_NAME = 120
LONGEST_TEXT = 9_000
PERSON = "person"  # the wish that a person does it, whatever the portal could do
FENCE = re.compile(r"^(`{3,}(?!`)|~{3,}(?!~))[^\n]*\n(.*?)\n\1[ \t]*$", re.MULTILINE | re.DOTALL)
ALONE = re.compile(
    r"(?:(?P<title>(?:\*\*|__)[^*\n`]+(?:\*\*|__)|[^`\n.:;]{3,60})[:.]?\s+|(?:run|type|execute|enter|use|do)\s+)?`(?P<command>[^`\n]+)`[.:]?",
    re.I,
)
RUN = re.compile(r"(?:run|type|execute|enter|use|do|via|with)\b[\w ]{0,20}", re.IGNORECASE)
LOOKS = re.compile(
    r"verif|check|health|look|test|smoke|open|see\b|start ?page|prüf|vérif|comprob|確認|확인", re.IGNORECASE
)
MORE = re.compile(r",|;|\band\b|\bthen\b|\bund\b|\bdann\b|\bet\b|\bpuis\b|\by\b|\be\b", re.IGNORECASE)


@dataclass(frozen=True)
class Step:
    """One step of a draft with what the portal could do instead, and the blocks that it was made of."""

    fields: tuple[Fields, ...]
    entry: tuple[Placed, ...]
    inputs: Fields = field(default_factory=dict)
    offers: tuple[Offer, ...] = ()
    taken: str = ""

    @property
    def by_person(self) -> bool:
        """Say whether a person does it."""
        return "human" in self.fields[0]


def make_step(entry: Sequence[Placed], wish: str = "") -> Step:
    """Return the step that these blocks tell. `wish` is what somebody chose: a person, or the key of an offer."""
    title, text = _title(entry), text_of(entry)
    name = title or name_of(text)
    possible = offers(f"{name}\n{text}") if not FORBIDS.match(name) else []
    chosen = next((offer for offer in possible if offer.key == wish), None)
    if chosen is not None:
        steps = tuple({"name": name} | fields for fields in chosen.steps)
        return Step(steps, tuple(entry), dict(chosen.inputs), tuple(possible), chosen.key)
    title, command = ("", "") if wish == PERSON else _only_command(name, text, entry)
    if command and (done := known(command)):
        use = str(done.get("use", "check"))
        return Step(({"name": title or name} | done,), tuple(entry), offers=tuple(possible), taken=use)
    return Step(tuple(_by_person(name, _without_name(name, text))), tuple(entry), offers=tuple(possible))


def _title(entry: Sequence[Placed]) -> str:
    """Return the heading that names the step, or what stands above it where its own words are only a case of it."""
    first = entry[0]
    if first.name:
        return cut(plain_title(first.name))
    return cut(plain_title(first.block.text)) if first.block.kind is Kind.HEADING else ""


def _without_name(name: str, text: str) -> str:
    """Return the text without its first line where that is the name and more follows."""
    first, rest = text.partition("\n\n")[0], ""
    if "\n" in first and not re.match(r"\s*(?:[-*+]|\d+[.)])\s", first.split("\n")[1]):
        first, rest = first, text[len(first) :]
    else:
        first, _, rest = text.partition("\n")
    text = rest.strip("\n") if rest.strip() and "`" not in first and _plain(first) == name else text
    return re.sub(r"\A(?:[-*+]|1[.)]) (?=[^\n]+\Z)", "", text)  # a list of one is a sentence


def text_of(entry: Sequence[Placed], *, is_step: bool = True) -> str:
    """Return the author's Markdown of some blocks: lists and tables stay what they are, headings become strong words.

    The first block of a step is its own words: its heading is left out, for that is the name.
    """
    text = ""
    last, number = None, 0
    for at, one in enumerate(entry):
        block, first = one.block, at == 0 and is_step
        if first and block.kind is Kind.HEADING and len(block.text) <= LONGEST_NAME:
            continue  # it is the name, whole
        if first and block.cells:
            text, last = _told_row(block), block
            continue
        if block.cells and not any(each.block.kind is Kind.HEAD and each.block.group == block.group for each in entry):
            said = "- " + ", ".join(
                f"{head}: {cell}" for head, cell in zip(block.heads, block.cells, strict=False) if cell
            )
        else:
            said = block.text
        said = f"**{re.sub(r'[*_]{2}', '', block.text).strip()}**" if block.kind is Kind.HEADING else said
        same = (
            last is not None
            and (at > 1 or not is_step)
            and 0 != block.group == last.group
            and block.kind is not Kind.CODE
        )
        number = number + 1 if same else 1
        if block.kind is Kind.ITEM and not first:
            marker = f"{number}. " if block.ordered and block.group != entry[0].block.group else "- "
            said = marker + said.replace("\n", "\n" + " " * len(marker))
        text += ("" if not text else "\n" if same else "\n\n") + said
        last = block
    return text


def _told_row(block: Block) -> str:
    """Return the row of a table of steps: what is done, and below it what the other columns say."""
    pairs = [(head, cell) for head, cell in zip(block.heads, block.cells, strict=False) if cell]
    pairs = (
        [pair for pair in pairs if not re.fullmatch(r"\W*\d+\W*", pair[1]) or pair is pairs[-1]]
        if len(pairs) > 1
        else pairs
    )
    deed, *rest = pairs or [("", block.text)]
    return "\n\n".join([deed[1], *([", ".join(f"{head}: {cell}" for head, cell in rest)] if rest else [])])


def name_of(text: str) -> str:
    """Return a name for a step of these words: its first line, or what is typed first."""
    line = _first_words(text)
    if not re.match(r"`{3,}|~{3,}", line):
        return cut(_plain(line)) or "Read this"
    body = FENCE.search(text)
    typed = [one.strip() for one in (body[2] if body else "").split("\n") if one.strip()]
    commands = [one for one in typed if not re.match(r"#|--\s|//|::|REM\b", one)]
    first = re.sub(r"^\$ +|\\$", "", (commands or typed or ["Read this"])[0])
    if any(OTHER_WAY.match(one) for one in typed):
        return cut(f"One of these ways: {first}")
    more = sum(map(is_command, commands[1:]))
    return cut(first, LONGEST_NAME - 22) + (f" and {more} more command{'s' if more > 1 else ''}" if more else "")


def _first_words(text: str) -> str:
    """Return the first paragraph on one line, up to a list or commands within it."""
    found: list[str] = []
    for line in text.strip().split("\n"):
        if not line.strip() or (found and re.match(r"\s*(?:[-*+]|\d+[.)])\s|\s*```", line)):
            break
        found.append(line.strip())
        if found[0].startswith("```"):
            break
    return " ".join(found)


def _plain(line: str) -> str:
    line = re.sub(r"^\[[ xX]\]\s+", "", line.strip())
    line = MARKUP.sub(lambda found: found[1] or "", line.strip())
    return STEP.sub("", SYMBOLS.sub("", line)).strip(" :–—-").removesuffix(".") or line.strip()


def cut(text: str, longest: int = LONGEST_NAME) -> str:
    """Return a text that fits into a name: its first sentence, or as many words as there is room for."""
    text = " ".join(text.split())
    if len(text) <= longest:
        return text
    sentence = re.match(rf".{{20,{longest - 1}}}?[.:;!?。](?=\s|$)", text)
    if sentence:
        return sentence[0].rstrip(".:;")
    return text[: longest - 1].rsplit(" ", 1)[0].rstrip(" ,;:–-") + "…"


def _only_command(name: str, text: str, entry: Sequence[Placed]) -> tuple[str, str]:
    """Return the command that is the whole step, with its title: no ban, no condition, nothing else to do."""
    around = "\n".join((name, entry[0].under, text))
    if NO.search(around) or IF.search(around):
        return "", ""
    title, rest = name if entry[0].block.kind is Kind.HEADING else "", text
    if code := FENCE.search(text):
        before, rest = text[: code.start()].strip(), code[2].strip()
        if text[code.end() :].strip() or "\n" in before or (title and before):
            return "", ""
        title = title or before
    elif (alone := ALONE.fullmatch(text)) is not None:
        title, rest = alone["title"] or title, alone["command"]
    else:
        return "", ""
    done = known(rest) if "\n" not in rest else None
    fits = LOOKS if done and "check" in done else GO_BACK
    title = _plain(title)
    if RUN.fullmatch(title):
        title = ""
    return (title, rest) if done and (not title or (fits.search(title) and not MORE.search(title))) else ("", "")


def _by_person(name: str, text: str) -> list[Fields]:
    """Return what a person does, in the author's words; a text that is too long for one step goes on in the next."""
    found: list[Fields] = []
    for part in _parts(text or name):
        step: Fields = {"name": name if not found else cut(f"{name} (continued)"), "human": literal(part)}
        if topic_of(name) is Topic.PROOF:
            step["evidence"] = True
        assessment = assess(part)
        if assessment.destructive:
            step["risk"] = "destructive"
        if assessment.restores:
            step["restores"] = True
        if assessment.loses_data:
            step["losses"] = [literal(f"What “{name}” deletes or overwrites.")]
        found.append(step)
    return found


def _parts(text: str) -> list[str]:
    """Cut a long text between paragraphs."""
    parts = [""]
    for paragraph in re.split(r"\n\n(?=\S)", text):
        if parts[-1] and len(parts[-1]) + len(paragraph) > LONGEST_TEXT:
            parts.append("")
        parts[-1] = f"{parts[-1]}\n\n{paragraph}" if parts[-1] else paragraph
    return [part[at : at + LONGEST_TEXT] for part in parts for at in range(0, max(len(part), 1), LONGEST_TEXT)]
