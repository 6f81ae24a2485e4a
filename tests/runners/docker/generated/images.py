"""Small busybox images for generated projects."""

from __future__ import annotations

import io
import shutil
import subprocess
import tarfile
from collections.abc import Mapping
from dataclasses import dataclass, field
from pathlib import Path

from tests.runners.docker.host import TeamProject

APPLETS = (
    "sh",
    "sleep",
    "httpd",
    "wget",
    "true",
    "cat",
    "cp",
    "mv",
    "rm",
    "sed",
    "pidof",
    "xargs",
    "grep",
    "echo",
    "timeout",
)
WAIT = "trap exit TERM\nsleep 9999 & wait\n"
# The queue is a directory. Renaming a job claims it, and renaming its result publishes it.
ENQUEUE = '#!/bin/sh\n: > "/queue/$QUERY_STRING.new" && printf "Content-Type: text/plain\\r\\n\\r\\nqueued"\n'
RESULT = '#!/bin/sh\nprintf "Content-Type: text/plain\\r\\n\\r\\n"\ncat "/queue/$QUERY_STRING.done"\n'
WORK = """trap exit TERM
while :; do
    for path in /queue/*.new; do
        job=${path%.new}
        [ -e "$path" ] && mv "$path" "$job" && echo "$(cat /www/index.html)" "$@" > "$job" && mv "$job" "$job.done"
    done
    sleep 0.2 & wait
done
"""
COLLECT = 'rm -f "$1"/*\ncp /app/static/* "$1"\n'


@dataclass(frozen=True)
class Image:
    """An image that runs /bin/start. `scripts` go into /bin, and `changes` are Dockerfile instructions."""

    name: str
    scripts: Mapping[str, str] = field(default_factory=lambda: {"start": WAIT})
    files: Mapping[str, str] = field(default_factory=dict)
    changes: tuple[str, ...] = ()
    binaries: Mapping[str, Path] = field(default_factory=dict)  # copied from this machine

    def import_into(self, project: TeamProject) -> str:
        """Create the image, and return its ID."""
        files = {
            "bin/busybox": Path(shutil.which("busybox")).read_bytes(),
            **{path: source.read_bytes() for path, source in self.binaries.items()},
            **{f"bin/{name}": f"#!/bin/sh\n{script}".encode() for name, script in self.scripts.items()},
            **{path: text.encode() for path, text in self.files.items()},
        }
        layer = io.BytesIO()
        with tarfile.open(fileobj=layer, mode="w") as archive:
            for path, content in files.items():
                member = tarfile.TarInfo(path)
                member.size, member.mode = len(content), 0o755
                archive.addfile(member, io.BytesIO(content))
            for applet in APPLETS:
                member = tarfile.TarInfo(f"bin/{applet}")
                member.type, member.linkname = tarfile.SYMTYPE, "busybox"
                archive.addfile(member)
        changes = [f"--change={change}" for change in ('CMD ["start"]', "ENV PATH=/bin", *self.changes)]
        command = ["docker", "import", *changes, "-", self.name]
        process = subprocess.run(
            command, input=layer.getvalue(), env=project.variables, capture_output=True, check=True
        )
        return process.stdout.decode().strip()


def build_application_image(
    name: str, *, port: int, volumes: tuple[str, ...], stylesheet: str, has_new_features: bool
) -> Image:
    """Return an image that serves its tag, on the port in `--port`, else in $PORT, else on `port`.

    `work` runs queued jobs, and `prepare DIRECTORY` copies the stylesheet there.
    The new features are the command `serve` and the page /ready.
    """
    version = name.rpartition(":")[2]
    server = f'[ "$1" != --port ] || PORT=$2\nhttpd -p "${{PORT:-{port}}}" -h /www\n{WAIT}'
    scripts = {"start": server, "work": WORK, "prepare": COLLECT}
    files = {"www/index.html": version, "www/assets/app.js": version, "app/static/site.css": stylesheet}
    files |= {"www/cgi-bin/enqueue": ENQUEUE, "www/cgi-bin/result": RESULT}
    if has_new_features:
        scripts["serve"] = server
        files["www/ready"] = "ready"
    return Image(name, scripts, files, (f"EXPOSE {port}", *(f"VOLUME {path}" for path in volumes)))


THIRD_PARTY_IMAGES = (
    Image("database:16.1", changes=("EXPOSE 5432", "VOLUME /var/lib/database")),
    Image("database:16.2", changes=("EXPOSE 5432", "VOLUME /var/lib/database")),
    Image("cache:7", changes=("EXPOSE 6379",)),
    Image("vpn:5"),
    Image("agent:3"),
    Image("agent:4"),
    Image("agent:5"),
)
