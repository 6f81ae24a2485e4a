"""A mail server takes or refuses each address by itself, and what became of each is told as it was."""

from __future__ import annotations

import ssl
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from apps.providers import registry
from apps.providers.adapters.mail import writing
from rollback_portal.sdk.contract import Access, Call, Outcome, OutcomeKind, Sending
from tests.communications.outside_people import MailServer, mail_server
from tests.providers.conftest import CANARY
from tests.providers.relay import certificate

ADA, BO, GONE = "ada@harbour.example", "Bo Öst <bo@harbour.example>", "gone@harbour.example"
MAIL = registry.provider("mail")


@pytest.fixture
def server(this_machine: None) -> Iterator[MailServer]:
    with mail_server() as found:
        yield found


@pytest.fixture
def access(server: MailServer) -> Access:
    """The server as a relay in one's own network, which asks for no password."""
    settings = {"sender": "Ops <ops@motion.example>", "reply_to": "help@motion.example", "encryption": "none"}
    return Access(f"smtp://127.0.0.1:{server.server_address[1]}", settings, {}, "Own mail")


def send(access: Access, sending: Sending, *to: str, **more: Any) -> Outcome:
    call = Call("send", {"to": list(to), "subject": "Störung", "text": "We know.\n.\nMore soon.", **more})
    return MAIL.apply(access, call, sending)


def test_everybody_gets_a_mail_of_their_own_and_a_repetition_has_its_name(
    access: Access, server: MailServer, sending: Sending, again: Sending
) -> None:
    page = "https://portal.example/leave/1"
    outcome = send(access, sending, ADA, BO, html="<p>We know.</p>", unsubscribe=[page, page])
    assert (outcome.kind, outcome.message) == (OutcomeKind.SUCCEEDED, "Own mail took all 2 mails.")
    first, second = server.mails
    assert (first["To"], second["To"], first["Subject"]) == (ADA, BO, "Störung")
    assert (first["From"], first["Reply-To"]) == ("Ops <ops@motion.example>", "help@motion.example")
    assert first["List-Unsubscribe"] == f"<{page}>"
    text = first.get_body(("plain",)).get_content()  # type: ignore[union-attr]
    assert text.splitlines()[:3] == ["We know.", ".", "More soon."]
    assert page in text
    send(access, again, ADA)
    assert server.mails[2]["Message-ID"] == first["Message-ID"] != second["Message-ID"]


def test_mailboxes_can_read_where_such_mails_end() -> None:
    page = f"https://portal.example/subscriptions/{'a' * 80}"
    said = {"subject": "Störung " * 20, "text": "We know."}
    sent = writing.mail("Ops <ops@motion.example>", "", ADA, said, key="k", page=page).as_bytes()
    assert f"\r\nList-Unsubscribe: <{page}>\r\n".encode() in sent, "whole, and in no encoded words"


def test_who_is_refused_is_named_beside_who_was_told(access: Access, server: MailServer, sending: Sending) -> None:
    outcome = send(access, sending, ADA, GONE, BO)
    assert outcome.kind is OutcomeKind.SUCCEEDED
    assert "took 2 of 3 mails. Not to gone@harbour.example (550 no such mailbox)." in outcome.message
    assert outcome.evidence == {"taken": [ADA, BO], "gone": [GONE]}
    nobody = send(access, sending, GONE)
    assert (nobody.kind, nobody.status) == (OutcomeKind.REJECTED, 550)


def test_who_is_put_off_is_told_later_and_nobody_twice(access: Access, server: MailServer, sending: Sending) -> None:
    server.answers = {b"<bo": "451 greylisted, come back"}
    outcome = send(access, sending, ADA, BO)
    assert (outcome.kind, outcome.evidence["taken"]) == (OutcomeKind.AMBIGUOUS, [ADA])
    assert "and to nobody else" in outcome.message
    alone = send(access, sending, BO)
    assert (alone.kind, alone.retry_after_seconds) == (OutcomeKind.RETRY_LATER, 60)


def test_a_connection_that_breaks_after_a_mail_leaves_that_one_in_doubt(
    access: Access, server: MailServer, sending: Sending
) -> None:
    server.breaks_off = True
    outcome = send(access, sending, ADA, BO)
    assert (outcome.kind, outcome.evidence["taken"]) == (OutcomeKind.AMBIGUOUS, [])
    assert "while it took the one to ada@harbour.example" in outcome.message
    assert "Bo Öst" in outcome.message
    assert len(server.mails) == 1


def test_without_permission_or_time_nothing_leaves(access: Access, server: MailServer, sending: Sending) -> None:
    assert send(access, replace(sending, permit=lambda: False), ADA).kind is OutcomeKind.RETRY_LATER
    assert server.mails == []


@pytest.mark.parametrize(("password", "kind"), [(CANARY, OutcomeKind.SUCCEEDED), ("wrong-one", OutcomeKind.REJECTED)])
def test_the_password_leaves_only_encrypted_and_is_never_shown(
    password: str, kind: OutcomeKind, access: Access, server: MailServer, sending: Sending, log: list[str],
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch,
) -> None:  # fmt: skip
    server.users["ops"] = CANARY
    signed = replace(access, settings={**access.settings, "user": "ops", "encryption": ""})
    signed = replace(signed, credentials={"password": password})
    assert "offers no encryption" in MAIL.check(signed)[0].message
    server.certificate = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    server.certificate.load_cert_chain(file := certificate(tmp_path, "127.0.0.1"))
    assert "certificate" in MAIL.check(signed)[0].message, "a certificate that nobody vouches for is not believed"
    monkeypatch.setenv("SSL_CERT_FILE", str(file))
    outcome = send(signed, sending, ADA)
    assert outcome.kind is kind, outcome.message
    assert {one.level for one in MAIL.check(signed)} == ({"ok"} if kind is OutcomeKind.SUCCEEDED else {"error"})
    assert password not in f"{outcome} {log}"


def test_the_check_names_a_sender_that_the_server_does_not_take(access: Access, server: MailServer) -> None:
    server.answers = {b"FROM:<ops@": "553 not your address"}
    assert [one.level for one in MAIL.check(access)] == ["ok", "warning", "error"]
    assert server.mails == []


def test_an_address_that_is_not_allowed_is_never_called(
    access: Access, server: MailServer, sending: Sending, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.delenv("OUTBOUND_ALLOW")
    outcome = send(access, sending, ADA)
    assert outcome.kind is OutcomeKind.NOT_SENT
    assert "Address not allowed" in outcome.message
    assert server.mails == []
