"""Five runbooks for fictional systems. `SEEDS` maps each name to its file.

- `decision-tree`: an ASCII tree, approvals by severity and by procedure, message templates, Mac Roman mojibake.
- `front-matter`: YAML front matter, one procedure, complete commands, thresholds, deadlines, a contact table.
- `generated-handbook`: XML-wrapped sections, a decision table, durations, an email, Windows-1252 mojibake.
- `plain-text`: underlined headings, a hotfix, a last resort, a choice of approvers.
- `shell-scripts`: steps as comments in a script, alternatives, destructive commands.

The mojibake is deliberate. The health check uses `example.com`, because the importer treats `.example` as internal.
"""

from pathlib import Path

SEEDS = {path.stem: path for path in sorted(Path(__file__).parent.glob("*.txt"))}
