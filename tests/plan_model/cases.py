"""Seeded playbooks and release histories, and what each must require. Imports nothing from the portal."""

from __future__ import annotations

import json
from collections.abc import Sequence
from dataclasses import dataclass
from itertools import permutations
from random import Random

# The simulated Vercel project's releases that have been live, oldest first.
REFERENCES = {
    "v2.29.1": "dpl_8Tw3rQzL",
    "v2.30.0": "dpl_5Bn1mXcD",
    "v2.30.3": "dpl_9Gk4hVsJ",
    "v2.30.4": "dpl_4Hc9nWbK",
    "v2.31.0": "dpl_7Qm2xVtR",
}
*EARLIER_VERSIONS, LIVE_VERSION = VERSIONS = list(REFERENCES)
FOUNDER, LEAD = "founder", "client-success-lead"
ROLES_BY_VOTER = {
    "Both": {FOUNDER, LEAD},
    **{f"Founder {number}": {FOUNDER} for number in (1, 2)},
    **{f"Lead {number}": {LEAD} for number in (1, 2)},
}
MIGRATION, LOSS = "0042_drop_sessions", "Orders in the new format can no longer be read"
FLAGS_STEP = {"name": "Turn off the flag", "use": "flags.flags_off", "with": {"flags": ["new-share-links"]}}


@dataclass(frozen=True)
class Switch:
    """A step that makes `version` live. `source` is how the playbook names it: "target", "literal" or "input"."""

    action: str
    source: str
    version: str


@dataclass(frozen=True)
class Case:
    kind: str
    selected_version: str  # the target that the requester selects
    switches: tuple[Switch, ...]
    approvals: dict
    migrating_version: str  # the release that reported a destructive migration, if any
    lossy_version: str  # the release that declared a data loss, if any
    voters: tuple[str, ...]  # in the order in which they vote
    follow_up: str  # "undo", "flag-restorations" or ""

    @property
    def inputs(self) -> dict[str, str]:
        return {
            f"release_{position}": REFERENCES[switch.version]
            for position, switch in enumerate(self.switches, start=1)
            if switch.source == "input"
        }

    def build_playbook(self) -> str:
        steps = [FLAGS_STEP] if self.follow_up == "flag-restorations" else []
        for position, switch in enumerate(self.switches, start=1):
            deployment = {
                "target": "{target.reference}",
                "literal": REFERENCES[switch.version],
                "input": f"{{inputs.release_{position}}}",
            }[switch.source]
            steps.append({"name": f"Switch {position}", "use": switch.action, "with": {"deployment": deployment}})
        playbook = {"version": 1, "slug": "generated", "name": "Generated", "kind": self.kind, "steps": steps}
        inputs = {name: {"title": "Release"} for name in self.inputs}
        return json.dumps({**playbook, "approvals": self.approvals, "inputs": inputs})

    def count_missing_votes(self, voters: Sequence[str]) -> int:
        """Return how many approvals the playbook still asks for, with the voters in their most useful roles."""
        if "all_of" in self.approvals:
            slots = [{role} for role in self.approvals["all_of"]]
        else:
            slots = [set(self.approvals["any_of"])] * self.approvals["needed"]
        voter_roles = [*(ROLES_BY_VOTER[voter] for voter in voters), *[set()] * len(slots)]
        return min(
            sum(roles.isdisjoint(slot) for roles, slot in zip(assignment, slots, strict=True))
            for assignment in permutations(voter_roles, len(slots))
        )


def precedes(versions: Sequence[str], release: str) -> bool:
    """Return whether any of the versions is older than the release."""
    return bool(release) and any(VERSIONS.index(version) < VERSIONS.index(release) for version in versions)


def generate_case(seed: int) -> Case:
    random = Random(seed)
    selected_version, *other_versions = random.sample(EARLIER_VERSIONS, k=3)
    switches = []
    for position in range(random.choice([1, 1, 2])):
        source = random.choice(["target", "literal", "input"] if position == 0 else ["literal", "input"])
        version = selected_version if source == "target" else other_versions[position]
        switches.append(Switch(random.choice(["hosting.rollback", "hosting.promote"]), source, version))
    random.shuffle(switches)
    if random.random() < 0.7:
        approvals = {"all_of": random.choices([FOUNDER, LEAD], k=random.randint(1, 3))}
    else:
        approvals = {"any_of": random.sample([FOUNDER, LEAD], k=random.randint(1, 2)), "needed": random.randint(1, 3)}
    return Case(
        kind=random.choice(["rollback", "forward"]),
        selected_version=selected_version,
        switches=tuple(switches),
        approvals=approvals,
        migrating_version=random.choice(["", *VERSIONS[1:]]),
        lossy_version=random.choice(["", *VERSIONS[1:]]),
        voters=tuple(random.sample(list(ROLES_BY_VOTER), k=len(ROLES_BY_VOTER))),
        follow_up=random.choice(["undo", "undo", "flag-restorations", ""]),
    )
