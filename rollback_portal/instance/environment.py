"""The environment variables passed to an instance's processes: URLs, secrets and the instance name."""

import contextlib
import json
import os
import socket
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path
from urllib.parse import quote

from rollback_portal.instance.data_dir import DataDir
from rollback_portal.instance.databases import postgres, valkey
from rollback_portal.stored_json import parse_stored

# Wildcard addresses, each with the loopback address that reaches it.
WILDCARD_TO_LOOPBACK = {"0.0.0.0": "127.0.0.1", "::": "::1"}  # noqa: S104 # not bound here
OWNER_URL_VARIABLE = "DATABASE_OWNER_URL"  # for migrations only, never for serving processes


@dataclass(frozen=True)
class ListenAddress:
    """The web server's host and port, and the mode it runs in (`demo` or `up`)."""

    host: str
    port: int
    mode: str

    @property
    def connect_host(self) -> str:
        """The host at which the launcher reaches the web server."""
        return WILDCARD_TO_LOOPBACK.get(self.host, self.host)

    @property
    def address(self) -> str:
        """The URL shown to the user."""
        return f"http://localhost:{self.port}"


def save_listen_address(path: Path, listen_address: ListenAddress) -> None:
    """Save the listen address for commands that run while the instance is stopped."""
    temp_path = path.with_name(path.name + ".new")  # keeps the old file if the disk is full
    temp_path.write_text(
        json.dumps({"host": listen_address.host, "port": listen_address.port, "mode": listen_address.mode}) + "\n"
    )
    temp_path.replace(path)


def load_listen_address(path: Path) -> ListenAddress:
    """Return the saved listen address, or the default if there is none."""
    try:
        return parse_stored(ListenAddress, json.loads(path.read_text()))
    except OSError, ValueError, TypeError:
        return ListenAddress("127.0.0.1", 8000, "up")


def build_database_urls(socket_dir: Path, secrets: Mapping[str, str]) -> dict[str, str]:
    """Return the embedded Postgres URLs of the application role and, for migrations, the owner role."""
    socket_host = quote(str(socket_dir), safe="")
    location = f"@/{postgres.DATABASE}?host={socket_host}"
    return {
        "DATABASE_URL": f"postgresql://{postgres.APPLICATION_ROLE}:{secrets['DATABASE_PASSWORD']}{location}",
        OWNER_URL_VARIABLE: f"postgresql://{postgres.OWNER_ROLE}:{secrets['DATABASE_OWNER_PASSWORD']}{location}",
    }


def build_valkey_url(socket_dir: Path) -> dict[str, str]:
    """Return the REDIS_URL variable for the embedded Valkey."""
    return {"REDIS_URL": f"unix://{quote(str(socket_dir / valkey.SOCKET_NAME))}?db=0"}


def build_instance_env(data_dir: DataDir, listen_address: ListenAddress, secrets: Mapping[str, str]) -> dict[str, str]:
    """Return this instance's variables. Secrets, hosts and the base URL set by the caller take precedence."""
    hosts = {"localhost", "127.0.0.1", "[::1]"}
    if listen_address.host not in WILDCARD_TO_LOOPBACK:
        hosts.add(listen_address.host)
    hosts.update(_get_local_hostnames(listen_address.host))
    defaults = {
        "SECRET_KEY": secrets["SECRET_KEY"],
        "ENCRYPTION_KEYS": secrets["ENCRYPTION_KEYS"],
        "ALLOWED_HOSTS": ",".join(sorted(hosts)),
        "BASE_URL": listen_address.address,
    }
    overrides = {name: os.environ[name] for name in defaults if os.environ.get(name)}
    return {
        **defaults,
        **overrides,
        "DJANGO_SETTINGS_MODULE": "rollback_portal.settings",
        "PORTAL_DATA_DIR": str(data_dir.root),
        "PORTAL_INSTANCE": data_dir.instance_id,
        "PORTAL_PORT": str(listen_address.port),
        "PORTAL_MODE": listen_address.mode,
    }


def _get_local_hostnames(host: str) -> set[str]:
    """Return this machine's host names and addresses if `host` is a wildcard address."""
    if host not in WILDCARD_TO_LOOPBACK:
        return set()
    names = {socket.gethostname()}
    with contextlib.suppress(OSError):  # not every machine can resolve its own name
        addresses = socket.getaddrinfo(socket.gethostname(), None, socket.AF_INET)
        for *_, socket_address in addresses:
            ip_address = str(socket_address[0])
            names.add(ip_address)
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as udp_socket:
        # Connecting a UDP socket sends nothing. It only selects the address that outbound traffic would use.
        error_code = udp_socket.connect_ex(("192.0.2.1", 9))
        if error_code == 0:
            source_address, _ = udp_socket.getsockname()
            names.add(source_address)
    return names


def save(path: Path, variables: Mapping[str, str]) -> None:
    """Save the environment for `bin/portal`, with mode 0600 because it contains secrets."""
    temp_path = path.with_name(path.name + ".new")
    temp_path.unlink(missing_ok=True)
    descriptor = os.open(temp_path, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600)
    with os.fdopen(descriptor, "w") as file:
        file.writelines(f"{name}={value}\n" for name, value in sorted(variables.items()))
    temp_path.replace(path)


def load(path: Path) -> dict[str, str]:
    """Return the variables written by `save`. Raises FileNotFoundError if there are none."""
    return dict(line.split("=", 1) for line in path.read_text().splitlines() if "=" in line)
