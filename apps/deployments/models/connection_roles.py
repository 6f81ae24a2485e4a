"""The roles that a connection can fill for an environment, as referenced by playbooks."""

from apps.providers.role_labels import ROLE_LABELS

# An environment has no registry connection: the image's name selects one.
ROLES = {role: label for role, label in ROLE_LABELS.items() if role != "registry"}
READ_ONLY_ROLES = frozenset({"data"})
# These roles never change a running system.
NOTIFICATION_ROLES = frozenset({"chat", "paging", "mail", "phone", "status", "tracker"})
