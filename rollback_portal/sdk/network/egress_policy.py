"""SSRF protection: which hosts the portal may connect to, checked on save and again on every connect.

A host name is resolved once and the connection uses one of the validated IP addresses. Private addresses are rejected
unless the operator lists them in OUTBOUND_ALLOW. The non-public networks come from RFC 6890 and the IANA
special-purpose registries.
"""

from __future__ import annotations

import ipaddress
import os
import re
import socket
import threading
import time
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from functools import lru_cache
from typing import NamedTuple
from urllib.parse import unquote, urlsplit

import idna

IPAddress = ipaddress.IPv4Address | ipaddress.IPv6Address
IPNetwork = ipaddress.IPv4Network | ipaddress.IPv6Network
DnsLookup = Callable[[str, float], Sequence[IPAddress]]

DNS_TIMEOUT_SECONDS = 6.0  # a resolver tries the next name server after 5 seconds
CACHED_DNS_TIMEOUT_SECONDS = 1.0  # for a name with a cached result
DNS_CACHE_SECONDS, MAX_DNS_CACHE_SIZE = 3600.0, 1000
PUBLIC_V6 = ipaddress.ip_network("2000::/3")
NON_PUBLIC_NETWORKS = tuple(
    ipaddress.ip_network(cidr)
    for cidr in (
        *("0.0.0.0/8", "10.0.0.0/8", "100.64.0.0/10", "127.0.0.0/8", "169.254.0.0/16", "172.16.0.0/12"),
        *("192.0.0.0/24", "192.0.2.0/24", "192.31.196.0/24", "192.52.193.0/24", "192.88.99.0/24"),
        *("192.168.0.0/16", "192.175.48.0/24", "198.18.0.0/15", "198.51.100.0/24", "203.0.113.0/24"),
        *("224.0.0.0/4", "240.0.0.0/4"),
        # Teredo, ORCHID and benchmarking, documentation, 6to4: all can embed or represent another address.
        *("2001::/23", "2001:db8::/32", "2002::/16", "2620:4f:8000::/48", "3fff::/20"),
    )
)
DEFAULT_PORTS = {"http": 80, "https": 443, "postgresql": 5432, "smtp": 587, "smtps": 465}  # by URL scheme
_HOST_LABEL_RE = re.compile(r"[a-z0-9_][a-z0-9_-]{0,62}\Z")  # wider than DNS host names, as Docker's are
_URL_HOST_RE = re.compile(r"((?:[A-Za-z]+:)?//)([^/?#:@\[\\]+)")
_NUMERIC_LABEL_RE = re.compile(r"(0x[0-9a-f]*|[0-9]+)\Z")


class Endpoint(NamedTuple):
    host: str
    port: int


class AddressNotAllowedError(Exception):
    """The URL or host is not allowed. The message is shown to users."""


class UnknownHostError(Exception):
    """The host name could not be resolved. The message is shown to users."""


def system_lookup(host: str, seconds: float) -> Sequence[IPAddress]:
    """Resolve `host` with the system resolver, waiting at most `seconds`. Raises UnknownHostError.

    After a timeout or a temporary DNS failure, fall back to the last result if it is under an hour old.
    """
    cached, cached_at = _dns_cache.get(host, ([], 0.0))
    if time.monotonic() - cached_at >= DNS_CACHE_SECONDS:
        cached = []

    # The lookup thread reports its result in one of these lists. Both stay empty if it times out.
    addresses: list[IPAddress] = []
    errors: list[OSError | UnicodeError] = []

    def run_lookup() -> None:
        try:
            addresses.extend(_query_addresses(host))
        except (OSError, UnicodeError) as error:
            errors.append(error)
        else:
            _cache_addresses(host, addresses)

    # getaddrinfo has no timeout, so it runs in a daemon thread that can be abandoned.
    thread = threading.Thread(target=run_lookup, daemon=True, name="resolve")
    thread.start()
    wait_seconds = min(seconds, CACHED_DNS_TIMEOUT_SECONDS) if cached else seconds  # a fallback allows a shorter wait
    thread.join(wait_seconds)
    if addresses:
        return addresses

    has_timed_out = not errors
    is_temporary_failure = has_timed_out or getattr(errors[0], "errno", None) == socket.EAI_AGAIN
    if cached and is_temporary_failure:
        return cached
    reason = errors[0] if errors else f"timed out after {seconds:g} seconds"
    raise UnknownHostError(f"Could not resolve host {host} ({reason}).")


def _query_addresses(host: str) -> list[IPAddress]:
    """Return the host's distinct IP addresses in resolver order. Blocks without a timeout."""
    addresses = []
    for *_, socket_address in socket.getaddrinfo(host, None, type=socket.SOCK_STREAM):
        address_text, _, _zone_id = str(socket_address[0]).partition("%")
        addresses.append(ipaddress.ip_address(address_text))
    return list(dict.fromkeys(addresses))


_dns_cache: dict[str, tuple[list[IPAddress], float]] = {}


def _cache_addresses(host: str, addresses: list[IPAddress]) -> None:
    if len(_dns_cache) >= MAX_DNS_CACHE_SIZE:
        _dns_cache.clear()
    _dns_cache[host] = (list(addresses), time.monotonic())


@dataclass(frozen=True)
class EgressPolicy:
    """The operator's allowlist: `endpoints` as (host, port) pairs, and `networks` on any port."""

    endpoints: tuple[tuple[str, int], ...] = ()
    networks: tuple[IPNetwork, ...] = ()
    lookup: DnsLookup = system_lookup

    def allows(self, address: IPAddress, port: int) -> bool:
        """Return True if the operator explicitly allowed this IP address and port."""
        if any(address in network for network in self.networks):
            return True
        return any(
            allowed_port == port and address in self._resolve_host(host) for host, allowed_port in self.endpoints
        )

    def _resolve_host(self, host: str) -> Sequence[IPAddress]:
        """Return the IP addresses of an allowlist entry's host, which may itself be an IP address."""
        try:
            if ip_literal := _parse_ip_literal(host):
                return [ip_literal]
        except AddressNotAllowedError:
            pass  # leave unusual forms to the resolver
        try:
            return self.lookup(host, DNS_TIMEOUT_SECONDS)
        except UnknownHostError:
            return []  # an unresolvable entry allows nothing


def parse_policy(allowlist: str) -> EgressPolicy:
    """Parse OUTBOUND_ALLOW: comma-separated `host:port` and CIDR entries. Raises ValueError otherwise."""
    endpoints = []
    networks = []
    for raw_entry in allowlist.split(","):
        entry = raw_entry.strip()
        if not entry:
            continue
        if "/" in entry:
            networks.append(ipaddress.ip_network(entry, strict=False))
            continue
        host, _, port = entry.rpartition(":")
        is_valid_port = port.isdecimal() and 0 < int(port) < 65536
        if not host or not is_valid_port:
            raise ValueError(
                f"Invalid OUTBOUND_ALLOW entry “{entry}”: expected host:port or a CIDR range such as 10.0.0.0/8."
            )
        endpoints.append((_encode_host(host.strip("[]")).lower(), int(port)))
    return EgressPolicy(tuple(endpoints), tuple(networks))


_parse_policy_cached = lru_cache(maxsize=16)(parse_policy)


def get_environment_policy() -> EgressPolicy:
    """Return the policy for the current value of OUTBOUND_ALLOW."""
    return _parse_policy_cached(os.environ.get("OUTBOUND_ALLOW", ""))


def validate_url(
    url: str,
    allow: EgressPolicy | None = None,
    *,
    public_ports: frozenset[int] | None = None,
    schemes: Sequence[str] = ("https", "http"),
) -> None:
    """Raise AddressNotAllowedError if a user-supplied URL may not be used.

    `public_ports` restricts the ports of public addresses. A name that does not resolve now is accepted, because it is
    checked again on use.
    """
    host, port = parse_host_and_port(url, schemes)
    try:
        resolve(host, port, allow=allow, public_ports=public_ports)
    except UnknownHostError:
        return


def resolve(
    host: str,
    port: int,
    *,
    allow: EgressPolicy | None = None,
    public_ports: frozenset[int] | None = None,
    resolved_by_proxy: bool = False,
) -> list[IPAddress]:
    """Return the IP addresses of `host` that may be connected to on `port`, in resolver order.

    Raises AddressNotAllowedError for a non-public host that is not on the allowlist (`allow`), and UnknownHostError if
    the name does not resolve. With `resolved_by_proxy`, such a name gives [] instead: the proxy will resolve it.
    """
    allow = allow or get_environment_policy()
    host = normalize_host(host)
    ip_literal = _parse_ip_literal(host)
    try:
        addresses = [ip_literal] if ip_literal else list(allow.lookup(host, DNS_TIMEOUT_SECONDS))
    except UnknownHostError:
        if not resolved_by_proxy:
            raise
        addresses = []
    allowlisted = [address for address in addresses if allow.allows(address, port)]
    if allowlisted:
        # The operator allowed these explicitly, so they need not be public or use one of `public_ports`.
        return allowlisted

    # Nothing is on the operator's allowlist, so every address must be public.
    has_non_public_address = any(not is_public(address) for address in addresses)
    is_unresolved = not addresses and not resolved_by_proxy
    if has_non_public_address or is_unresolved:
        raise AddressNotAllowedError(
            f"Address not allowed: {host} is not a public host. The portal operator can allow it with "
            f"OUTBOUND_ALLOW={host}:{port}."
        )
    if public_ports is not None and port not in public_ports:
        raise AddressNotAllowedError(f"Address not allowed: port {port} is blocked.")
    return addresses


def is_public(address: IPAddress) -> bool:
    """Return True if the IP address is on the public internet and cannot embed another address."""
    if address.version == 6 and address not in PUBLIC_V6:
        return False  # covers IPv4-mapped, IPv4-compatible, NAT64, unique local, link-local and multicast addresses
    return not any(address in network for network in NON_PUBLIC_NETWORKS if network.version == address.version)


def encode_domain(url: str) -> str:
    """Return the URL with an international domain name in Punycode. The result still needs validation."""
    match = _URL_HOST_RE.match(url)
    return match[1] + _encode_host(match[2]) + url[match.end() :] if match else url


def _encode_host(host: str) -> str:
    """Convert a name as browsers do, by UTS 46. An invalid one is returned unchanged."""
    if unquote(host).isascii() or len(unquote(host)) > 253:  # Punycode takes quadratic time
        return host
    try:
        labels = idna.uts46_remap(unquote(host), std3_rules=True).split(".")
        # Not `idna.encode`, which refuses names that browsers open, such as those with an emoji.
        return normalize_host(
            ".".join(label if label.isascii() else f"xn--{label.encode('punycode').decode()}" for label in labels)
        )
    except idna.IDNAError, AddressNotAllowedError:
        return host


def parse_host_and_port(url: str, schemes: Sequence[str] = ("https", "http")) -> Endpoint:
    """Return the host and port of a URL. Raises AddressNotAllowedError for other schemes or unusual syntax."""
    # Callers go on to use the URL as it is, so it cannot be converted here.
    if "@" not in url and (match := _URL_HOST_RE.match(url)) and (host := _encode_host(match[2])) != match[2]:
        raise AddressNotAllowedError(f"Address not allowed: write the international domain name as {host}.")
    if not url.isascii() or re.search(r"[\x00-\x20\x7f\\]", url):
        raise AddressNotAllowedError(
            "Address not allowed: the URL must contain only ASCII characters, without spaces or backslashes."
        )
    if "#" in url:
        raise AddressNotAllowedError("Address not allowed: the URL must not contain a fragment (“#”).")
    try:
        parts = urlsplit(url)
        port = parts.port
    except ValueError:
        raise AddressNotAllowedError("Address not allowed: the URL is malformed.") from None
    if parts.scheme not in schemes or not url.lower().startswith(f"{parts.scheme}://"):
        allowed_prefixes = " or ".join(f"{scheme}://" for scheme in schemes)
        raise AddressNotAllowedError(f"Address not allowed: the URL must start with {allowed_prefixes}.")
    if "@" in parts.netloc:
        raise AddressNotAllowedError("Address not allowed: the URL must not contain a username or password.")
    if port == 0:
        raise AddressNotAllowedError("Address not allowed: 0 is not a valid port.")
    return Endpoint(normalize_host(parts.hostname or ""), port or DEFAULT_PORTS[parts.scheme])


def normalize_host(host: str) -> str:
    """Return `host` in lower case. Raises AddressNotAllowedError unless it is a plain host name or IP."""
    host = host.lower()
    is_ipv6 = ":" in host
    if is_ipv6 or _parse_ip_literal(host):
        return host
    labels = host.split(".")
    if len(host) > 253 or not all(_HOST_LABEL_RE.match(label) for label in labels):
        raise AddressNotAllowedError(
            "Address not allowed: the hostname must contain only letters, digits, hyphens, underscores "
            "and dots. Use Punycode (xn--) for international domain names."
        )
    if _NUMERIC_LABEL_RE.match(labels[-1]):  # resolvers read this as an octal, hexadecimal or short IPv4 address
        raise AddressNotAllowedError("Address not allowed: IPv4 addresses must use dotted decimal notation.")
    return host


def _parse_ip_literal(host: str) -> IPAddress | None:
    """Return `host` as an IP address, or None if it is a host name."""
    if ":" in host:
        if "%" in host:
            raise AddressNotAllowedError("Address not allowed: IPv6 zone IDs are not supported.")
        try:
            return ipaddress.IPv6Address(host)
        except ValueError:
            raise AddressNotAllowedError("Address not allowed: invalid IPv6 address.") from None
    try:
        return ipaddress.IPv4Address(host)
    except ValueError:
        return None
