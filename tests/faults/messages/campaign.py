"""Plays each scenario in an environment of its own, with two workers and an SMTP server, and checks the messages."""

from __future__ import annotations

import signal
import time
from collections import Counter
from collections.abc import Sequence
from dataclasses import dataclass
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

import httpx

from tests.communications.fake_services import MailServer, mail_server
from tests.faults.campaign import UNCONSUMED_EVENTS_SQL
from tests.faults.evidence import Violation
from tests.faults.messages.scenarios import EVENT_KINDS, Action, Scenario, SeededBug
from tests.faults.rig import WORKERS, Rig, Slot, running_rig
from tests.support.waiting import wait_until

PROCESSES = (*WORKERS, "web")
TIMEOUT_SECONDS = 90.0  # of each wait, on a busy machine
UNSETTLED_SQL = (
    f"{UNCONSUMED_EVENTS_SQL} UNION ALL SELECT 1 FROM communications_notice WHERE state IN ('waiting', 'sending')"
)
# The client success lead of the second organisation, who is an approver and its primary on-call.
REJECTED_ADDRESS = "success@rival.example"


@dataclass(frozen=True)
class Result:
    killed: dict[Scenario, str]  # the process that each scenario killed
    event_counts: Counter[str]
    violations: list[Violation]


def run_campaign(scenarios: Sequence[Scenario], bugs: Sequence[SeededBug] = (), keep: Path | None = None) -> Result:
    """Raises TimeoutError if a crash point is not reached, or if the consumers or the outbox do not drain."""
    with (
        mail_server() as server,
        running_rig(
            len(scenarios), throwaway=True, keep=keep, workers=False, mail_port=server.server_address[1]
        ) as rig,
    ):
        server.answers[f"<{REJECTED_ADDRESS}".encode()] = "550 5.1.1 No such mailbox"
        on_call_services: dict[str, list[str]] = {slot.organisation: [] for slot in rig.slots}
        for scenario, slot in zip(scenarios, rig.slots, strict=True):
            if scenario.action is Action.ON_CALL_PAGE:
                on_call_services[slot.organisation].append(f"{slot.name}-api")
        seed_data = _call(rig, "seed", mail_port=server.server_address[1], on_call_services=on_call_services)

        driver = Driver(rig, seed_data["sources"], seed_data["alert_headers"], bugs)
        driver.start(PROCESSES)
        killed = {scenario: driver.play(scenario, slot) for scenario, slot in zip(scenarios, rig.slots, strict=True)}
        healed_at = time.time()
        driver.wait_for_no_rows(UNSETTLED_SQL)
        for name in PROCESSES:
            rig.kill(name)
        evidence = {"mailboxes": seed_data["mailboxes"], "emails": _list_emails(server)}
        verdict = _call(rig, "judge", folder=str(rig.folder), healed_at=healed_at, **evidence)
    return Result(killed, Counter(verdict["event_kinds"]), [Violation(**fields) for fields in verdict["violations"]])


def _call(rig: Rig, function: str, **arguments: Any) -> Any:
    return rig.zygote.call(f"tests.faults.messages.forked:{function}", rig.folder / f"{function}.json", **arguments)


def _list_emails(server: MailServer) -> list[dict[str, str]]:
    return [
        {
            "message_id": str(mail["Message-ID"]).strip(),
            "to": mail["To"],
            "body": mail.get_body(("plain",)).get_content(),
        }
        for mail in server.mails
    ]


class Driver:
    """Acts as the users and the monitoring system, and restarts the processes that die."""

    def __init__(
        self, rig: Rig, sources: dict[str, str], alert_headers: dict[str, str], bugs: Sequence[SeededBug]
    ) -> None:
        self.rig, self.sources, self.alert_headers = rig, sources, alert_headers
        self.crash_points = rig.folder / "crash-points"
        self.crash_points.mkdir()
        self.env = {"CRASH_POINTS": str(self.crash_points), "SEEDED_BUGS": ",".join(bugs)}

    def start(self, names: Sequence[str]) -> None:
        """Start or replace these processes, with the crash points installed."""
        for name in names:
            if name in self.rig.children:
                self.rig.kill(name)
            self.rig.start(name, env=self.env)
        self.rig.wait_for_web()

    def play(self, scenario: Scenario, slot: Slot) -> str:
        """Arm the crash point, act, and return the name of the process that died."""
        needs_proposal = scenario.action in {Action.REMINDER, Action.ESCALATION, Action.RUN}
        proposal = self._propose(slot) if needs_proposal else {}
        trigger = self.crash_points / scenario.crash_point.get_file_name(EVENT_KINDS[scenario.action])
        trigger.touch()
        try:
            self._act(scenario.action, slot, proposal)
        except httpx.TransportError:
            if trigger.exists():  # otherwise the web process died as intended
                raise
        wait_until(self._list_dead, description=f"the crash in {scenario}", timeout=TIMEOUT_SECONDS, interval=0.1)
        (name,) = self._list_dead()
        assert (trigger.exists(), self.rig.children[name].code) == (False, -signal.SIGKILL), self.rig.read_log(name)
        self.start([name])
        self.wait_for_no_rows(UNCONSUMED_EVENTS_SQL)  # or the next action's signal would replace the lost one
        return name

    def wait_for_no_rows(self, sql: str) -> None:
        with self.rig.connect_database() as connection:
            wait_until(
                lambda: not connection.execute(sql).fetchone(),
                description=f"no rows from {sql}",
                timeout=TIMEOUT_SECONDS,
                interval=0.1,
            )

    def _list_dead(self) -> list[str]:
        return [name for name in PROCESSES if not self.rig.children[name].alive]

    def _act(self, action: Action, slot: Slot, proposal: dict[str, Any]) -> None:
        match action:
            case Action.REQUEST:
                self._propose(slot)
            case Action.REMINDER:
                self._post(slot, "commander", f"/approvals/{proposal['approval_request']}/reminders", {})
            case Action.ESCALATION:
                with self.rig.connect_database() as connection:
                    sql = "UPDATE approvals_rung SET at = now() WHERE question_id = %s"
                    connection.execute(sql, [proposal["approval_request"]])
            case Action.ON_CALL_PAGE:
                self._send_alert(slot, f"{slot.name}-api")
            case Action.EXTERNAL_PAGE:
                self._send_alert(slot, slot.name)
            case Action.UPDATE:
                update = {"audience": "public", "text": f"Pages of {slot.name} fail to load."}
                self._post(slot, "commander", f"/incidents/{slot.incident}/updates", update)
            case Action.RUN:
                vote = {"decision": "approve", "plan_hash": proposal["plan_hash"]}
                for role in ("founder", "success"):
                    self._post(slot, role, f"/rollbacks/{proposal['id']}/approvals", vote)

    def _propose(self, slot: Slot) -> dict[str, Any]:
        body = {"playbook": "escalating", "target": "v1.0"}
        return self._post(slot, "commander", f"/incidents/{slot.incident}/rollbacks", body)

    def _send_alert(self, slot: Slot, service: str) -> None:
        alert = {
            "fingerprint": service,
            "status": "firing",
            "startsAt": datetime.now(UTC).isoformat(),
            "labels": {"alertname": f"{service} is down", "service": service},
        }
        self._request(f"/hooks/alertmanager/{self.sources[slot.organisation]}", {"alerts": [alert]}, self.alert_headers)

    def _post(self, slot: Slot, role: str, path: str, body: dict[str, Any]) -> dict[str, Any]:
        headers = {"Authorization": f"Bearer {self.rig.people[slot.organisation][role].token}"}
        return dict(self._request(f"/api/v1{path}", body, headers).json())

    def _request(self, path: str, body: dict[str, Any], headers: dict[str, str]) -> httpx.Response:
        """POST once. A retry after a crash would record a second event, which could hide the loss of the first."""
        response = httpx.post(self.rig.url + path, json=body, headers=headers, timeout=TIMEOUT_SECONDS, trust_env=False)
        assert response.is_success, response.text
        return response
