"""Redacts secrets from stored documents. Lines keep their numbers, because reports and choices refer to them.

The decoding and the patterns are a frozen copy of those in `apps.runbook_import`.
"""

import codecs
import re

from django.db import migrations

BYTE_ORDER_MARKS = {codecs.BOM_UTF8: "utf-8", codecs.BOM_UTF16_LE: "utf-16-le", codecs.BOM_UTF16_BE: "utf-16-be"}
LINE_BREAK_RE = re.compile(r"(\r\n|\r|\n)")
SPACE_RE = re.compile("[\x0b\x0c\u00a0\u2000-\u200a\u202f\u205f\u3000]")
INVISIBLE_RE = re.compile(
    r"\x1b\[[0-9;]{0,20}m|[\x00-\x08\x0b-\x1f\x7f-\x9f\u2028\u2029\u202a-\u202e\u2066-\u2069\ufeff\ufffe\uffff]"
)
REDACTED = "<secret redacted>"
SECRET_NAME_PATTERN = (
    r"pass(?:word|wd|phrase|wort)?|pwd|kennwort|mot[_ -]de[_ -]passe|contrase(?:ñ|Ã±|√±)a|senha"  # noqa: S105
    r"|secret(?:[_-]?(?:key|access[_-]?key))?"
    r"|(?:api|access|auth|client|private|admin|bearer|refresh|deploy|bot|service)[_-]?(?:key|token|secret)|token"
    r"|credentials?|pgpassword"
)
# Negative lookahead for values that are not secrets: variables, fill-in blanks and dummy words.
NOT_DUMMY_PATTERN = (
    r"(?![\"']?(?:[$<{\[%(*•]|x{3,}|your\b|my\b|the\b|changeme\b|example\b|null\b|none\b|true\b|false\b|redacted"
    r"|secret left))"
)
SECRET_PATTERNS = tuple(
    re.compile(pattern, re.IGNORECASE)
    for pattern in (
        # name = value, name: "value", --name value. An ordinary word is not treated as a secret.
        rf"((?<![\w-])[\w-]{{0,40}}?(?:{SECRET_NAME_PATTERN})[\"']?\s*(?::=|=>|[:=])\s*){NOT_DUMMY_PATTERN}([\"'][^\"'\s]{{4,}}[\"']"
        r"|(?=[^\s,;]{0,80}[\d!@#%^&*+/=_.~-])[^\s,;\"'<>]{6,200})",
        rf"((?:^|\s)--?(?:[\w-]{{0,30}}-)?(?:{SECRET_NAME_PATTERN})[ =]){NOT_DUMMY_PATTERN}([\"'][^\"'\s]{{4,}}[\"']"
        r"|[^\s\"'<>|;&-][^\s\"'<>|;&]{3,})",
        # In a shell assignment, a word or a quoted phrase is a password too. An upper-case value is a placeholder.
        rf"((?-i:PASSWORD|PASSWD|_PASS|_PWD)=){NOT_DUMMY_PATTERN}(?!(?-i:[\"']?[A-Z_]+\b))"
        r"('[^'\s][^']{3,200}'|\"[^\"\s][^\"]{3,200}\"|[^\s,;\"'<>`]{4,200})",
        rf"(\bmysql\w{{0,8}}\b[^\n|;]{{0,200}}?\s-p){NOT_DUMMY_PATTERN}([^\s'\"]{{4,}}|'[^']+'|\"[^\"]+\")",
        rf"(\bredis-cli\b[^\n|;]{{0,200}}?\s-a ){NOT_DUMMY_PATTERN}([^\s\"'<>|;]{{4,}})",
        rf"((?:\s-u|--user)[ =]?[\"']?[^\s:\"'$<]{{1,200}}:){NOT_DUMMY_PATTERN}([^\s\"']{{3,}})",
        rf"(\b[a-z][a-z0-9+.-]{{0,12}}://[^\s/:@\"'<>$]{{0,60}}:){NOT_DUMMY_PATTERN}([^\s/@\"'<>]+)(?=@)",
        # Basic credentials are Base64, so the word in “basic troubleshooting” is not one.
        rf"(\b(?:bearer\s+|basic\s+(?!(?-i:[A-Z]?[a-z]+)(?![\w+/=])))){NOT_DUMMY_PATTERN}([\w+/=.~-]{{12,}})",
        r"()\b((?:AKIA|ASIA)[0-9A-Z]{16}|gh[opsur]_\w{20,}|github_pat_\w{20,}|glpat-[\w-]{16,}|xox[abprs]-[\w-]{10,}|[sr]k_(?:live|test)_\w{10,}"
        r"|sk-[\w-]{20,}|AIza[\w-]{30,}|eyJ[\w-]{10,2000}\.[\w-]{10,}\.[\w-]*"
        r"|npm_\w{30,}|dop_v1_\w{30,})",
        r"(hooks\.slack\.com/services/)([\w/]{16,})",
    )
)
PRIVATE_KEY_START_RE = re.compile(r"-----BEGIN [A-Z ]*PRIVATE KEY-----")
PRIVATE_KEY_END_RE = re.compile(r"-----END [A-Z ]*PRIVATE KEY-----")
KEY_MATERIAL_RE = re.compile(r"[A-Za-z0-9+/]{40}|[A-Za-z0-9+/]{2}=\W*$|^\W*(?:Proc-Type|DEK-Info):")


def decode(data):
    for bom, encoding in BYTE_ORDER_MARKS.items():
        if data.startswith(bom):
            return data.removeprefix(bom).decode(encoding, "replace")
    if data[:400].count(b"\x00") * 3 > len(data[:400]):
        return data.decode("utf-16-be" if data[:1] == b"\x00" else "utf-16-le", "replace")
    try:
        return data.decode("utf-8")
    except UnicodeDecodeError:
        return data.decode("cp1252", "replace")


def find_private_keys(lines):
    key_indexes = set()
    start = None
    for index, line in enumerate(lines):
        if start is None and PRIVATE_KEY_START_RE.search(line):
            start = index
        if start is not None and PRIVATE_KEY_END_RE.search(line):
            key_indexes.update(range(start, index + 1))
            start = None
    if start is not None:
        key_indexes.add(start)
        key_indexes.update(index for index in range(start, len(lines)) if KEY_MATERIAL_RE.search(lines[index]))
    return key_indexes


def redact(data):
    original_parts = LINE_BREAK_RE.split(decode(data))  # lines alternate with their line breaks
    parts = original_parts.copy()
    lines = [INVISIBLE_RE.sub("", SPACE_RE.sub(" ", line)) for line in parts[::2]]
    key_indexes = find_private_keys(lines)
    for index, line in enumerate(lines):
        redacted_line = REDACTED if index in key_indexes else line
        for pattern in SECRET_PATTERNS:
            redacted_line = pattern.sub(rf"\1{REDACTED}", redacted_line)
        if redacted_line != line:
            parts[2 * index] = redacted_line
    return data if parts == original_parts else "".join(parts).encode()


def redact_documents(apps, schema_editor):
    with schema_editor.connection.cursor() as cursor:
        cursor.execute("SELECT id FROM playbooks_document")
        for (document_id,) in cursor.fetchall():
            cursor.execute("SELECT original FROM playbooks_document WHERE id = %s", [document_id])
            original = bytes(cursor.fetchone()[0])
            redacted = redact(original)
            if redacted != original:
                cursor.execute("UPDATE playbooks_document SET original = %s WHERE id = %s", [redacted, document_id])


class Migration(migrations.Migration):
    dependencies = [("playbooks", "0007_document_choices")]
    operations = [migrations.RunPython(redact_documents, migrations.RunPython.noop)]
