"""Installs a lock file with the real pip and uv, from a private index on this machine."""

import base64
import hashlib
import os
import shutil
import subprocess
import sys
import threading
from collections.abc import Iterator
from dataclasses import dataclass, field
from functools import partial
from http.server import SimpleHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from zipfile import ZipFile

import pytest

from rollback_portal.instance import install

PASSWORD = "index-password"
UV_BINARY = Path(sys.prefix, "bin", "uv")


class PrivateIndexHandler(SimpleHTTPRequestHandler):
    def parse_request(self) -> bool:
        super().parse_request()
        if self.headers["Authorization"] == "Basic " + base64.b64encode(f"reader:{PASSWORD}".encode()).decode():
            return True
        self.send_error(401)
        return False


@dataclass
class Checkout:
    root: Path
    env: dict[str, str] = field(repr=False)

    def publish(self, name: str, version: str, lock: str, source: str = "") -> Path:
        """Add a wheel with one module to the index, and pin it in the lock file."""
        path = self.root / "index" / name / f"{name}-{version}-py3-none-any.whl"
        path.parent.mkdir(parents=True, exist_ok=True)
        metadata_dir = f"{name}-{version}.dist-info"
        files = {
            f"{name}.py": source,
            f"{metadata_dir}/METADATA": f"Metadata-Version: 2.1\nName: {name}\nVersion: {version}\n",
            f"{metadata_dir}/WHEEL": "Wheel-Version: 1.0\nRoot-Is-Purelib: true\nTag: py3-none-any\n",
        }
        with ZipFile(path, "w") as wheel:
            for file_name, content in files.items():
                wheel.writestr(file_name, content)
            record = f"{metadata_dir}/RECORD"
            wheel.writestr(record, "".join(f"{file_name},,\n" for file_name in (*files, record)))
        digest = hashlib.sha256(path.read_bytes()).hexdigest()
        (self.root / "locks" / lock).write_text(f"{name}=={version} --hash=sha256:{digest}\n")
        return path

    def start(self) -> int:
        """Run the installer for `bin/up`, check that it reveals no password, and return its exit code."""
        command = [sys.executable, self.root / "rollback_portal/instance/install.py", "up"]
        process = subprocess.run(command, env=self.env, capture_output=True, text=True)
        output = process.stdout + process.stderr + (self.root / ".venv/install.log").read_text()
        print(output)
        assert PASSWORD not in output
        return process.returncode

    def find_installed(self, pattern: str) -> list[Path]:
        return list(self.root.glob(f".venv/lib/*/site-packages/{pattern}"))

    def list_installers(self, version: str) -> list[str]:
        return [path.read_text().strip() for path in self.find_installed(f"shop-{version}.dist-info/INSTALLER")]


@pytest.fixture
def checkout(tmp_path: Path) -> Iterator[Checkout]:
    root = tmp_path / "a clone"
    commands_dir = root / "rollback_portal/instance/commands"
    commands_dir.mkdir(parents=True)
    (commands_dir / "up.py").touch()
    shutil.copy(install.__file__, commands_dir.parent)
    shutil.copytree(install.LOCKS_DIR, root / "locks")
    with ThreadingHTTPServer(("127.0.0.1", 0), partial(PrivateIndexHandler, directory=root)) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        url = f"http://reader:{PASSWORD}@127.0.0.1:{server.server_port}"
        (root / "pip.conf").write_text(f"[global]\nindex-url: {url}/other\n[install]\nindex-url: {url}/index\n")
        env = {
            "PATH": os.environ["PATH"],
            "HOME": str(tmp_path),
            "PIP_CONFIG_FILE": str(root / "pip.conf"),
            "PIP_EXTRA_INDEX_URL": f"{url}/extra",  # these two replace any sources in the machine's own pip.conf
            "PIP_FIND_LINKS": str(tmp_path),
            "UV_OFFLINE": "1",
        }
        yield Checkout(root, env)
        server.shutdown()


@pytest.mark.skipif(not UV_BINARY.exists(), reason="this environment was installed by pip")
def test_uv_uses_pip_settings_and_neither_installer_accepts_a_wrong_hash(checkout: Checkout) -> None:
    checkout.publish("uv", "1", install.INSTALLER_LOCK, f"import os, sys; os.execv({str(UV_BINARY)!r}, sys.argv)")
    checkout.publish("shop", "1", install.RUNTIME_LOCK)
    assert checkout.start() == 0
    assert checkout.list_installers("1") == ["uv"]
    assert checkout.find_installed("__pycache__/shop.*.pyc")

    with ZipFile(checkout.publish("shop", "2", install.RUNTIME_LOCK), "a") as wheel:
        wheel.comment = b"changed after locking"
    assert checkout.start() == 1
    assert checkout.list_installers("2") == []


def test_pip_installs_if_the_index_has_no_uv(checkout: Checkout) -> None:
    checkout.publish("shop", "1", install.RUNTIME_LOCK)
    assert checkout.start() == 0
    assert checkout.list_installers("1") == ["pip"]


@pytest.mark.parametrize(
    "location", ["me:secret@index.example", "index.example/secret/simple", "index.example?key=secret"]
)
def test_failure_message_names_only_the_host(location: str) -> None:
    message = install._describe_failure(f"ERROR: 403 for https://{location}", Path("install.log"))
    assert message.endswith("403 for https://index.example")
