from apps.playbooks.yaml_text.nodes import INVISIBLE_CHARACTER_RE, MAX_PLAYBOOK_BYTES, Node
from apps.playbooks.yaml_text.problems import InvalidPlaybookError, Problem
from apps.playbooks.yaml_text.reader import parse_yaml
