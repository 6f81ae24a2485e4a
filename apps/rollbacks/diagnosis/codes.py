"""The codes of the response loop's decisions. They are stored, and are part of the API."""

from enum import StrEnum


class ProblemKind(StrEnum):
    """In order of precedence. An environment is described by the first that it has."""

    WORSE_OUTCOME = "worse_outcome"
    STUCK_ROLLOUT = "stuck_rollout"
    FAILED_VERIFICATION = "failed_verification"
    INVALID_CERTIFICATE = "invalid_certificate"
    DEPENDENCY_REGRESSION = "dependency_regression"  # verification found a regression while a dependency was failing
    MET_TRIGGER = "met_trigger"
    OUTAGE = "outage"
    UNREACHABLE = "unreachable"  # perhaps only from the portal
    SIGNED_OUT = "signed_out"  # the secret headers do not sign the checks in, and no release is known to be the cause


class Cause(StrEnum):
    RELEASE = "release"
    CONFIGURATION = "configuration"
    ROLLBACK = "rollback"
    DEPENDENCY = "dependency"
    CERTIFICATE = "certificate"
    UNKNOWN = "unknown"


class Action(StrEnum):
    NOTHING = "nothing"
    WAIT = "wait"
    TELL = "tell"
    PROPOSE = "propose"
    START = "start"
    OFFER_UNDO = "offer_undo"


class Reason(StrEnum):
    """Why the action was chosen. `reasons.py` words it."""

    NO_PROBLEM = "no_problem"
    PRE_APPROVED = "pre_approved"
    # Other runs
    RUN_IN_PROGRESS = "run_in_progress"
    RUN_STOPPED = "run_stopped"
    AWAITING_APPROVAL = "awaiting_approval"
    MEASURING_OUTCOME = "measuring_outcome"
    WORSE_OUTCOME = "worse_outcome"
    ROLLBACK_DID_NOT_HELP = "rollback_did_not_help"
    ALREADY_PROPOSED = "already_proposed"
    ALREADY_ROLLED_BACK = "already_rolled_back"
    # The evidence
    DEPLOYING = "deploying"
    VERIFYING = "verifying"
    MAINTENANCE = "maintenance"
    UNKNOWN_RELEASE = "unknown_release"
    PREDATES_RELEASE = "predates_release"
    NOT_REPRODUCED = "not_reproduced"
    UNCONFIRMED = "unconfirmed"
    GATHERING_EVIDENCE = "gathering_evidence"
    SMOKE_TEST = "smoke_test"
    DOUBT = "doubt"
    NO_PLAN = "no_plan"
    NEEDS_DIAGNOSIS = "needs_diagnosis"
    # The authority
    NOT_PRE_APPROVED = "not_pre_approved"
    NOT_COVERED = "not_covered"
    SUSPENDED = "suspended"
    PROPOSE_ONLY = "propose_only"
    FROZEN = "frozen"
    TOO_SOON = "too_soon"
