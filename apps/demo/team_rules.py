"""Approval rules of the demo teams, based on their written procedures.

Approval requirements that are specific to one playbook are defined in that playbook.
Rules are looked up by name when an existing demo is updated, so add a renamed rule to FORMER_RULE_NAMES.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any

from apps.approvals.rules.standard_rules import PERSONAL_DATA_RULE, RESTORE_RULE

Rules = Sequence[Mapping[str, Any]]
CTO_FALLBACK_ROLES = ("founder", "human-owner")  # without a CTO, the first match approves restores

MOTION_MAVERICKS_RULES: Rules = (
    {**RESTORE_RULE, "all_of": ["founder"]},
    {
        "name": "Incident commander approval",
        "reason": "Every rollback requires authorisation. If the commander is the requester, their backup approver "
        "decides.",
        "kinds": ["rollback.start"],
        "severities": ["P0", "P1", "P2", "P3"],
        "all_of": ["incident-commander"],
        "due_minutes": 5,
    },
    {
        "name": "Client app releases",
        "reason": "Rolling back a release affects the business and its clients.",
        "kinds": ["rollback.start"],
        "playbooks": ["portal-release-rollback"],
        "all_of": ["founder", "client-success-lead"],
        "due_minutes": 5,
    },
    {
        "name": "Hotfixes",
        "reason": "Hotfixes bypass the normal release process, so they require two approvals.",
        "kinds": ["hotfix.gate"],
        "all_of": ["technical-lead", "reliability-partner"],
        "due_minutes": 15,
    },
)
PARTPULSE_RULES: Rules = (
    {**RESTORE_RULE, "all_of": ["human-owner"]},
    {**PERSONAL_DATA_RULE, "all_of": ["human-owner"]},
    {  # one approval per attempt
        "name": "Retry approval",
        "reason": "The original defect is still open, so each attempt requires a new approval.",
        "kinds": ["deployment.redeploy", "rollback.retry"],
        "any_of": ["human-owner", "engineering-lead"],
        "due_minutes": 30,
    },
)
DERRIMUT_RULES: Rules = (
    {**PERSONAL_DATA_RULE, "all_of": ["cto"]},
    {  # notified afterwards
        "name": "P0 starts immediately",
        "reason": "For a P0, delay costs more than a rollback.",
        "kinds": ["rollback.start"],
        "severities": ["P0"],
        "notify_afterwards": ["engineering-lead", "cto", "on-call-engineer"],
        "acknowledgement_minutes": 15,
    },
    {
        "name": "P1 requires the Engineering Lead",
        "reason": "The Engineering Lead must be consulted first.",
        "kinds": ["rollback.start"],
        "severities": ["P1"],
        "all_of": ["engineering-lead"],
        "due_minutes": 5,
    },
)
PULSE_RULES: Rules = (
    {**PERSONAL_DATA_RULE, "all_of": ["cto"]},
    {  # escalation only; the playbook defines who approves the start
        "name": "Production escalation policy",
        "reason": "Notify the on-call engineer first, then follow the escalation policy.",
        "kinds": ["rollback.start"],
        "environment_kinds": ["production"],
        "any_of": ["on-call-engineer", "engineering-manager", "engineering-lead", "cto"],
        "due_minutes": 5,
        "escalation_policy": [
            {"minutes": 5, "roles": ["on-call-engineer"]},
            {"minutes": 10, "roles": ["engineering-manager", "engineering-lead"]},
            {"minutes": 15, "roles": ["cto"]},
            {"minutes": 20, "roles": ["founder"]},
        ],
    },
)

TEAM_RULES: Mapping[str, Rules] = {
    "motion-mavericks": MOTION_MAVERICKS_RULES,
    "partpulse": PARTPULSE_RULES,
    "derrimut": DERRIMUT_RULES,
    "pulse": PULSE_RULES,
}
FORMER_RULE_NAMES: Mapping[str, tuple[str, ...]] = {
    "Incident commander approval": ("The Incident Commander authorises",),
    "Client app releases": ("Portal releases", "Releases of the portal"),
    "Retry approval": ("Before the next try",),
    "P0 starts immediately": ("P0 starts at once",),
    "P1 requires the Engineering Lead": ("P1 with the Engineering Lead",),
    "Production escalation policy": ("Pulse escalates",),
}
SUBSTITUTES: Mapping[str, Mapping[str, str]] = {"motion-mavericks": {"incident-commander": "technical-lead"}}
BREAK_GLASS_TEAMS = frozenset({"partpulse"})  # any member may act in an emergency; all are notified
