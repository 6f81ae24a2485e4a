"""Debian's Postfix on loopback, with one listener for each policy. `python -m tests.mail.postfix` runs it until Ctrl-C.

It has no queue manager or delivery agent, so accepted email stays in its temporary queue.
"""

from __future__ import annotations

import os
import shutil
import signal
import socket
import subprocess
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path

from tests.adapters.support.relay import write_certificate
from tests.free_ports import DELAYED_BIND_PORTS, find_free_port
from tests.support.waiting import wait_until

PREFIX = Path("/usr/local/lib/postfix-test")  # see .ci/install-postfix
LIBRARY = PREFIX / "usr/lib/postfix"
USER, PASSWORD = "ops@shop.example", "postfix-test-password"
LIFETIME_SECONDS = 7200  # ends a server whose test process was killed
NEEDS_SIGN_IN = "smtpd_relay_restrictions=permit_sasl_authenticated,reject"
NO_RELAY = "smtpd_relay_restrictions=reject_unauth_destination"
LISTENERS = {
    "trusted": [],
    "submission": ["smtpd_tls_security_level=encrypt", NEEDS_SIGN_IN],
    "implicit-tls": ["smtpd_tls_wrappermode=yes", NEEDS_SIGN_IN],
    "relay-denied": [NO_RELAY],
    "relay-deferred": ["mynetworks="],
    "sender-refused": ["smtpd_sender_restrictions=reject"],
    "sender-unknown": ["smtpd_reject_unlisted_sender=yes"],
    "helo-refused": ["smtpd_helo_restrictions=reject"],
    "data-refused": ["smtpd_end_of_data_restrictions=reject"],
    "local-only": ["rewrite_service_name=local-rewrite"],
}
SERVICES = """\
cleanup unix n - n - 0 cleanup
rewrite unix - - n - - trivial-rewrite
local-rewrite unix - - n - - trivial-rewrite -o default_transport=error
proxymap unix - - n - - proxymap
tlsmgr unix - - n - 1 tlsmgr
postlog unix-dgram n - n - 1 postlogd
"""
MAIN_CF = r"""
compatibility_level = 3.6
queue_directory = $config_directory
meta_directory = $config_directory
data_directory = $config_directory/data
maillog_file = $config_directory/log
maillog_file_prefixes = $config_directory
daemon_directory = $shlib_directory/sbin
mail_owner = mail
setgid_group = news
import_environment = MAIL_CONFIG LD_LIBRARY_PATH POSTLOG_SERVICE POSTLOG_HOSTNAME
inet_protocols = ipv4
inet_interfaces = 127.0.0.1
mynetworks = 127.0.0.0/8
myhostname = mail.shop.example
mydestination = shop.example
alias_maps =
local_recipient_maps = inline:{ops=1}
in_flow_delay = 0
smtpd_peername_lookup = no
smtpd_client_event_limit_exceptions = 127.0.0.0/8
smtpd_tls_security_level = may
smtpd_tls_cert_file = $config_directory/certificate.pem
smtpd_tls_auth_only = yes
smtpd_sasl_auth_enable = yes
cyrus_sasl_config_path = $config_directory/sasl
smtpd_helo_restrictions = reject_non_fqdn_helo_hostname, check_helo_access regexp:{{/^\[/ REJECT}}
smtpd_recipient_restrictions = check_recipient_access inline:{blocked.example=REJECT, {banned.example=550 5.7.0 No}}
"""


@dataclass(frozen=True)
class Postfix:
    """A running server. Its only mailbox is USER, and every listener refuses short names and address literals."""

    root: Path
    certificate: Path
    ports: dict[str, int]

    @property
    def environment(self) -> dict[str, str]:
        return {"LD_LIBRARY_PATH": str(LIBRARY), "MAIL_CONFIG": str(self.root)}

    def get_url(self, listener: str, user_info: str = "") -> str:
        scheme = "smtps" if listener == "implicit-tls" else "smtp"
        return f"{scheme}://{user_info}127.0.0.1:{self.ports[listener]}"

    def pop_recipients(self) -> list[str]:
        """Empty the queue, and return the sorted envelope recipients of its emails."""
        # Postfix makes a queue file executable when it accepts the email.
        paths = [path for path in (self.root / "incoming").iterdir() if os.access(path, os.X_OK)]
        if not paths:
            return []
        output = subprocess.check_output([PREFIX / "usr/sbin/postcat", "-e", *paths], env=self.environment, text=True)
        for path in paths:
            path.unlink()
        return sorted(line.split()[1] for line in output.splitlines() if line.startswith("recipient: "))


def get_skip_reason() -> str:
    if os.geteuid() != 0:
        return "Postfix starts only as root."
    return "" if LIBRARY.is_dir() else "Postfix is missing. On Debian, run .ci/install-postfix."


@contextmanager
def run_postfix() -> Iterator[Postfix]:
    with tempfile.TemporaryDirectory(prefix="postfix-", dir="/tmp") as directory:  # its own user must reach it
        root = Path(directory)
        # A separate range for each listener, because a port looks free until Postfix starts.
        ports = {
            name: find_free_port(DELAYED_BIND_PORTS[index :: len(LISTENERS)]) for index, name in enumerate(LISTENERS)
        }
        server = Postfix(root, write_certificate(root, "127.0.0.1"), ports)
        _configure(server)
        with subprocess.Popen([LIBRARY / "sbin/master", "-e", str(LIFETIME_SECONDS)], env=server.environment) as master:
            try:
                wait_until(lambda: master.poll() is not None or _is_ready(server), timeout=30)
                assert master.poll() is None, (root / "log").read_text()
                yield server
            finally:
                master.terminate()


def _configure(server: Postfix) -> None:
    root = server.root
    root.chmod(0o755)
    (root / "log").touch()
    (root / "pid").mkdir()
    for name in ("private", "public", "incoming", "data", "sasl"):
        (root / name).mkdir()
        shutil.chown(root / name, "mail")
    listeners = [
        " -o ".join([f"127.0.0.1:{server.ports[name]} inet n - n - - smtpd", *options]) + "\n"
        for name, options in LISTENERS.items()
    ]
    (root / "master.cf").write_text(SERVICES + "".join(listeners))
    (root / "main.cf").write_text(f"shlib_directory = {LIBRARY}{MAIN_CF}")
    os.utime(root / "main.cf", (0, 0))  # Postfix waits until the file is a few seconds old
    (root / "sasl/smtpd.conf").write_text(f"mech_list: PLAIN LOGIN\nsasldb_path: {root}/sasldb\n")
    command = [f"{PREFIX}/usr/sbin/saslpasswd2", "-c", "-p", "-f", f"{root}/sasldb", USER]
    subprocess.run(command, input=PASSWORD, text=True, check=True)
    shutil.chown(root / "sasldb", "mail")


def _is_ready(server: Postfix) -> bool:
    with suppress(OSError), socket.create_connection(("127.0.0.1", server.ports["trusted"]), timeout=5) as client:
        return client.recv(3) == b"220"
    return False


if __name__ == "__main__":
    if reason := get_skip_reason():
        raise SystemExit(reason)
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    with suppress(KeyboardInterrupt), run_postfix() as postfix:
        print(*(f"{name}: {postfix.get_url(name)}" for name in LISTENERS), sep="\n")
        print(f"Sign-in: {USER} {PASSWORD}\nSSL_CERT_FILE={postfix.certificate}\nQueue: {postfix.root}", flush=True)
        signal.pause()
