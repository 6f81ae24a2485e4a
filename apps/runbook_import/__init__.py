"""Imports a Markdown runbook as draft playbooks.

The import pipeline: `source` (decode bytes) → `passwords` (mask secrets) → `preprocess` (front matter and HTML) →
`blocks` → `sections` (the outline) → `structure` (a role for each section, or a question) → `procedures` (one for each
alternative) → `classifier` (steps and guidance) → `drafts` → `coverage` (a question for what no draft has) →
`import_document` (playbooks, and a `line_report` that accounts for every line). The result is a pure function of the
document and the author's `choices`.

`printed` parses a runbook from `apps.playbooks.printing` back into exactly the same playbook.
"""
