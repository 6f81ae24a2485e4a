"""How freezes affect runs: which runs they block, and which deployments are exempt."""

from apps.rollbacks.freezes.exemptions import is_exempt
