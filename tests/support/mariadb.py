"""A temporary MariaDB server on a private socket. With TEST_MYSQL_PREFIX, it is the MySQL installed there."""

import getpass
import os
import shutil
import subprocess
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

from tests.support.waiting import wait_until

MYSQL_PREFIX = os.environ.get("TEST_MYSQL_PREFIX")
SEARCH_PATH = f"{MYSQL_PREFIX}/bin" if MYSQL_PREFIX else f"{os.environ['PATH']}:/usr/sbin"
SERVER = shutil.which("mysqld" if MYSQL_PREFIX else "mariadbd", path=SEARCH_PATH)
CLIENT = shutil.which("mysql" if MYSQL_PREFIX else "mariadb", path=SEARCH_PATH)
SKIP_REASON = "" if SERVER and CLIENT else "MariaDB is missing. On Debian, run .ci/install-mariadb."
CLIENT_OPTIONS = ("--batch", "--raw", "--skip-column-names", "--binary-mode", "--default-character-set=utf8mb4")


class StatementError(Exception):
    pass


@dataclass(frozen=True)
class Client:
    socket: Path
    database: str = "mysql"
    user: str = "root"

    @property
    def argv(self) -> list[str]:
        login = [f"--socket={self.socket}", "--protocol=socket", f"--user={self.user}", f"--database={self.database}"]
        return [CLIENT, "--no-defaults", *login, *CLIENT_OPTIONS]

    def run(self, script: str) -> str:
        """Run the script in a new session, up to its first error."""
        result = subprocess.run(self.argv, input=script.encode(), capture_output=True, check=False)
        if result.returncode:
            raise StatementError(result.stderr.decode(errors="replace"))
        return result.stdout.decode(errors="replace")


@contextmanager
def run_mariadb() -> Iterator[Client]:
    # Not pytest's directory, whose path can be too long for a socket.
    with tempfile.TemporaryDirectory(prefix="mariadb-") as directory:
        client, log = Client(Path(directory, "socket")), Path(directory, "error.log")
        options = ["--no-defaults", f"--datadir={directory}/data", f"--tmpdir={directory}"]
        options += ["--innodb-flush-log-at-trx-commit=0", "--innodb-file-per-table=0"]
        if MYSQL_PREFIX:
            options += ["--mysqlx=0", "--skip-log-bin"]
            install = [SERVER, *options, "--initialize-insecure"]
        else:
            options += ["--debug-no-sync", "--innodb-log-file-size=8M"]
            install = ["mariadb-install-db", *options, "--auth-root-authentication-method=normal", "--skip-test-db"]
            install.append("--skip-name-resolve")
        subprocess.run(install, check=True)
        options += [f"--user={getpass.getuser()}", "--skip-networking", f"--socket={client.socket}"]
        with subprocess.Popen([SERVER, *options, f"--log-error={log}"]) as server:

            def is_ready() -> bool:
                assert server.poll() is None, log.read_text()
                return subprocess.run(client.argv, input=b"", capture_output=True, check=False).returncode == 0

            try:
                wait_until(is_ready, description="the database server to start", timeout=120)
                yield client
            finally:
                server.kill()
