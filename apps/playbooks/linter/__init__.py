from apps.playbooks.linter.messages import NO_USER_DATA_ROLES
