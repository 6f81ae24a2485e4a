"""Runs Varnish and Prometheus on loopback, from PATH or from Debian's packages."""

from __future__ import annotations

import json
import os
import shutil
import socket
import sys
import tempfile
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

from tests.compose.engine import run_daemon
from tests.compose.shell import read_tail, require_binaries, run
from tests.support.waiting import wait_until

UNPACKED = Path(sys.prefix) / "programs" / "debian-faulty-releases"
PACKAGES = ("prometheus", "varnish", "libvarnishapi3", "libjemalloc2")


@dataclass(frozen=True)
class Site:
    """The addresses of one service."""

    name: str
    proxy_port: int
    application_port: int
    is_cached: bool = True

    @property
    def public_url(self) -> str:
        return f"http://127.0.0.1:{self.proxy_port}"


@dataclass(frozen=True)
class Varnish:
    work_dir: Path

    def purge(self, site: Site) -> None:
        """Remove a site's pages from the cache."""
        ban = ["ban", "req.http.host", "~", f":{site.proxy_port}$"]
        run([*build_command("varnishadm"), "-n", self.work_dir, *ban])


@contextmanager
def run_varnish(sites: Sequence[Site], directory: Path) -> Iterator[Varnish]:
    """Run Varnish with a port for each site. The built-in VCL decides what to cache."""
    require_binaries("gcc")  # compiles the VCL
    vcl, listen_options = ["vcl 4.1;"], []
    for site in sites:
        name = f"site{site.proxy_port}"
        listen_options += ["-a", f"{name}=127.0.0.1:{site.proxy_port}"]
        vcl.append(f'backend {name} {{ .host = "127.0.0.1"; .port = "{site.application_port}"; }}')
        vcl.append(f'sub vcl_recv {{ if (local.socket == "{name}") {{ set req.backend_hint = {name}; }} }}')
        if not site.is_cached:
            vcl.append(f'sub vcl_recv {{ if (local.socket == "{name}") {{ return (pass); }} }}')
    vcl_path, varnish = directory / "varnish.vcl", Varnish(directory / "varnish")
    vcl_path.write_text("\n".join(vcl))
    options = ["-j", "none", "-F", "-T", "127.0.0.1:0", "-f", str(vcl_path), "-n", str(varnish.work_dir)]
    with _run_server("varnishd", [*options, *listen_options], sites[0].proxy_port, directory):
        yield varnish


@contextmanager
def run_prometheus(sites: Sequence[Site], port: int, directory: Path) -> Iterator[str]:
    """Run Prometheus with its default settings, which scrape once a minute, and yield its URL."""
    targets = [{"targets": [f"127.0.0.1:{site.application_port}"], "labels": {"service": site.name}} for site in sites]
    config_path = directory / "prometheus.yml"
    config_path.write_text(json.dumps({"scrape_configs": [{"job_name": "shops", "static_configs": targets}]}))
    options = [
        f"--config.file={config_path}",
        f"--storage.tsdb.path={directory / 'prometheus'}",
        f"--web.listen-address=127.0.0.1:{port}",
    ]
    with _run_server("prometheus", options, port, directory):
        yield f"http://127.0.0.1:{port}"


@contextmanager
def _run_server(program: str, options: Sequence[str], port: int, directory: Path) -> Iterator[None]:
    log_path = directory / f"{program}.log"
    with run_daemon([*build_command(program), *options], log_path) as server:

        def is_listening() -> bool:
            assert server.poll() is None, read_tail(log_path)
            with socket.socket() as client:
                return client.connect_ex(("127.0.0.1", port)) == 0

        wait_until(is_listening, description=f"{program} to listen")
        yield


def build_command(program: str) -> list[str]:
    """Return the command that runs a program, downloading it if it is not on PATH."""
    if installed := shutil.which(program):
        return [installed]
    if not UNPACKED.exists():
        _unpack_debian_packages()
    library_path = os.pathsep.join(map(str, UNPACKED.glob("usr/lib/*-linux-*")))
    return ["env", f"LD_LIBRARY_PATH={library_path}", str(next(UNPACKED.glob(f"usr/*bin/{program}")))]


def _unpack_debian_packages() -> None:
    """Installing the packages would need root and start services on all interfaces."""
    require_binaries("apt-get", "dpkg-deb")
    UNPACKED.parent.mkdir(exist_ok=True)
    with tempfile.TemporaryDirectory(dir=UNPACKED.parent) as temp_dir:
        run(["env", f"--chdir={temp_dir}", "apt-get", "download", *PACKAGES])
        root = Path(temp_dir) / "root"
        for package in Path(temp_dir).glob("*.deb"):
            run(["dpkg-deb", "--extract", package, root])
        root.rename(UNPACKED)
