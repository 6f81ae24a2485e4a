"""Markdown import and export: a runbook becomes drafts, and a playbook becomes a printable runbook.

The import pipeline: `source` (decode bytes) → `passwords` (mask secrets) → `preprocess` (front matter and HTML) →
`blocks` (headings, list entries, rows, code) → `procedures` (find the rollback sections) → `classifier` (assign each
block one of the `categories`) → `steps` and `guidance` (convert them to fields) → `import_document` (one draft per
procedure, and `line_report`, which accounts for every line). A manual correction reassigns a block.

Export is `print_markdown`; `printed` parses its output back into exactly the same playbook.
"""
