"""Ask Twilio about the account and the number that texts and calls come from. Reaches nobody."""

from __future__ import annotations

from apps.providers.adapters.twilio.client import NAME, UPGRADE, account, ask
from rollback_portal.sdk.contract import Access, Finding, ProviderError
from rollback_portal.sdk.outcomes import dig, quoted
from rollback_portal.sdk.shared.phone_numbers import LOOKS, dialled


def findings(access: Access) -> list[Finding]:
    """Return one sentence for each thing that was looked at. Raises nothing."""
    try:
        there = account(access)
        about = ask(access, f"{there}.json", "The account")
        sender = access.settings.get("sender", "").strip()
        return [*_account(about), *_sender(access, there, sender)]
    except ProviderError as error:
        return [Finding("error", str(error), "sign-in")]


def _account(about: object) -> list[Finding]:
    status = dig(about, "status")
    if status != "active":
        return [Finding("error", f"The account is {quoted(status)} at {NAME}.", "sign-in")]
    found = [Finding("ok", f"Signed in to {quoted(dig(about, 'friendly_name'))}.", "sign-in")]
    return [*found, Finding("warning", UPGRADE, "trial")] if dig(about, "type") == "Trial" else found


def _sender(access: Access, there: str, sender: str) -> list[Finding]:
    if sender.startswith("MG"):
        text = "A messaging service sends texts, but cannot call. To call people too, enter a number."
        return [Finding("warning", text, "sender")]
    if not (number := dialled(sender)):
        return [Finding("error", f"The sender “{quoted(sender)}” is no number. {LOOKS}", "sender")]
    listed = ask(access, f"{there}/IncomingPhoneNumbers.json", "The account's numbers", {"PhoneNumber": number})
    own = next((one for one in dig(listed, "incoming_phone_numbers") or [] if dig(one, "phone_number") == number), None)
    if own is None:
        return [Finding("error", f"{number} is no number of this account. Choose one that is.", "sender")]
    missing = [word for can, word in (("sms", "text"), ("voice", "call")) if not dig(own, "capabilities", can)]
    if missing:
        return [Finding("warning", f"{number} cannot {' or '.join(missing)} people.", "sender")]
    return [Finding("ok", f"{number} can text and call.", "sender")]
