"""What the adapters that mail people share: what a mail is made of, and which addresses and words it may have."""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from typing import Any

from anymail.exceptions import AnymailInvalidAddress
from anymail.utils import EmailAddress, parse_address_list
from django.core.exceptions import ValidationError
from django.core.validators import EmailValidator

from rollback_portal.sdk.contract import Parameter
from rollback_portal.sdk.outcomes import quoted

MOST_ADDRESSES = 100
LONGEST_SUBJECT = 255  # characters; a longer one is cut by most readers
CONTROL = re.compile(r"[\x00-\x1f\x7f\x85\u2028\u2029]")
WEB_ADDRESS = re.compile(r"https?://[!-;=?-~]+")  # no blanks, no angle brackets: it stands in a header
PARAMETERS = (
    Parameter("to", "To", kind="list", help="At most 100 addresses; each gets a mail of its own."),
    Parameter("subject", "Subject"),
    Parameter("text", "Text"),
    Parameter("html", "HTML", required=False, help="Besides the text, for readers that show it."),
    Parameter(
        "unsubscribe",
        "Where each leaves",
        kind="list",
        required=False,
        help="For each address of “To” a web address that ends these mails. Mail programs offer it as a button.",
    ),
)


def problems(parameters: Mapping[str, Any]) -> Sequence[str]:
    """Name broken addresses, and refuse what would begin another header."""
    leaving = parameters.get("unsubscribe") or ()
    return _misaddressed(parameters["to"]) + _unsayable(parameters["subject"]) + _inescapable(parameters["to"], leaving)


def unique(addresses: Sequence[str]) -> list[str]:
    """Return the addresses in their order, each once: who is named twice gets one mail."""
    found: dict[str, str] = {}
    for address in addresses:
        found.setdefault(bare_one(address) or address, address.strip())
    return list(found.values())


def bare(addresses: Any) -> list[str]:
    """Return those of the addresses that are some, without names and in lower case."""
    given = addresses if isinstance(addresses, list) else []
    return [found for one in given if isinstance(one, str) and (found := bare_one(one))]


def domain_of(sender: str) -> str:
    """Return the domain of a sender such as “Ops <ops@harbour.example>” in lower case, or an empty text."""
    return (bare_one(sender) or "").rpartition("@")[2]


def bare_one(address: str) -> str | None:
    """Return the bare address in lower case, or None for anything but exactly one address that can be mailed to."""
    found = parsed(address)
    return str(found.addr_spec).lower() if found else None


def parsed(address: str) -> EmailAddress | None:
    """Return name and address, or None for anything but exactly one address that can be mailed to."""
    if CONTROL.search(address):  # a line break would begin another header
        return None
    try:
        (found,) = parse_address_list([address])
        EmailValidator(allowlist=())(found.addr_spec)  # not even localhost
    except (AnymailInvalidAddress, ValidationError, ValueError):
        return None
    return found


def leaving_by(addresses: Sequence[str], pages: Sequence[str] | None) -> dict[str, str]:
    """Return address → the page at which that one leaves, as they were given."""
    return {to.strip(): page for to, page in zip(addresses, pages or (), strict=False)}


def one_click(page: str) -> dict[str, str]:
    """Let mail programs offer a button that ends the mails, with one POST where the page has https (RFC 8058)."""
    by_post = {"List-Unsubscribe-Post": "List-Unsubscribe=One-Click"} if page.startswith("https://") else {}
    return {"List-Unsubscribe": f"<{page}>", **by_post}


def foot(page: str) -> str:
    """Return what stands below a text, so that whoever has no such button can leave too."""
    return f"\n\n-- \nChange or end these mails:\n{page}\n"


def _misaddressed(addresses: Sequence[str]) -> list[str]:
    if not addresses:
        return ["“to” names nobody."]
    broken = [quoted(address) or "an empty one" for address in addresses if parsed(address) is None]
    found = [f"“{address}” is not a mail address." for address in broken]
    if len(unique(addresses)) > MOST_ADDRESSES:
        found.append(f"“to” names more than {MOST_ADDRESSES} addresses, the most that are mailed at once.")
    return found


def _inescapable(addresses: Sequence[str], leaving: Sequence[str]) -> list[str]:
    if leaving and len(leaving) != len(addresses):
        return ["“unsubscribe” needs one web address for each address of “to”."]
    if all(WEB_ADDRESS.fullmatch(one) for one in leaving):
        return []
    return ["“unsubscribe” holds something that is no web address."]


def _unsayable(subject: str) -> list[str]:
    if CONTROL.search(subject):
        return ["“subject” has a line break or another control character, which a mail's header may not have."]
    if len(subject) > LONGEST_SUBJECT:
        return [f"“subject” is longer than {LONGEST_SUBJECT} characters."]
    return []
