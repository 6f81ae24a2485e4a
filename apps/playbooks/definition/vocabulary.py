"""The enumerations that playbooks use."""

from enum import StrEnum


class PlaybookKind(StrEnum):
    """The playbook's direction: back to a known-good deployment, or forward again after the fix."""

    ROLLBACK = "rollback"
    FORWARD = "forward"


class OnFailure(StrEnum):
    """What the run does when a step has failed permanently."""

    HALT = "halt"
    ASK = "ask"
    CONTINUE = "continue"
    COMPENSATE = "compensate"


class Audience(StrEnum):
    """The intended readers of a message."""

    INTERNAL = "internal"
    STAKEHOLDER = "stakeholder"
    PUBLIC = "public"


class InputKind(StrEnum):
    """The type of a value that the proposer enters."""

    TEXT = "text"
    LIST = "list"
    CHOICE = "choice"
    NUMBER = "number"
    TIME = "time"
    YES_NO = "yes_no"


class Symptom(StrEnum):
    """The first visible symptom of an incident. Decision rules match on these values."""

    OUTAGE = "outage"
    SIGN_IN = "sign-in"
    PAYMENTS = "payments"
    DATA = "data"
    SECURITY = "security"
    ERRORS = "errors"
    SLOW = "slow"
    FEATURE = "feature"
    APPEARANCE = "appearance"
    SETTINGS = "settings"


class Recommendation(StrEnum):
    """What a decision rule recommends: this playbook, an immediate hotfix, or a fix in a later release."""

    THIS = "this"
    HOTFIX = "hotfix"
    LATER = "later"


class RollbackScope(StrEnum):
    """How much a playbook rolls back, from narrowest to widest."""

    FEATURE = "feature"
    SETTINGS = "settings"
    APPLICATION = "application"
    DATA = "data"


class DataLoss(StrEnum):
    """Whether data written since the release is lost."""

    NEVER = "never"
    POSSIBLE = "possible"
    ALWAYS = "always"


class TriggerLevel(StrEnum):
    """The urgency of a trigger."""

    WARNING = "warning"
    CRITICAL = "critical"


# Signals that a trigger can use without naming a source: the portal measures them, or a connected provider's check with
# the mapped name does.
BUILTIN_SIGNALS = frozenset({"health_check_failures", "error_rate_percent", "critical_reports", "user_reports"})
CHECK_BY_SIGNAL = {"payment_failure_percent": "payment_failures", "p95_milliseconds": "latency_p95"}
