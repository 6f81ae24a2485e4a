"""Imports a Markdown runbook as draft playbooks.

`importer` runs the pipeline: `text` (lines and blocks, without secrets) → `outline` (sections, their roles and the
procedures) → `extraction` (steps and guidance) → `line_report`, which accounts for every line. The result is a pure
function of the document and the author's choices. `lifecycle` stores it as a `playbooks.Document` with its drafts.

`printed` parses a runbook from `apps.playbooks.printing` back into exactly the same playbook.
"""
