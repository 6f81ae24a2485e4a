"""The proxies that resolve an upstream's name only when they load their configuration, and how to read that.

Traefik, Caddy and Envoy are absent, because they follow a new address by themselves.
"""

from __future__ import annotations

import posixpath
import re
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from fnmatch import fnmatchcase
from itertools import pairwise, takewhile
from string import Template

from rollback_portal.runner.compose.container_files import ContainerFile, ContainerFiles

COMMENT_PATTERN = re.compile(r"(?<![^\s;{}])#.*")
PORT_PATTERN = re.compile(r"[0-9]{1,5}")
NGINX_PASS_DIRECTIVES = ("proxy_pass", "fastcgi_pass", "uwsgi_pass", "scgi_pass", "grpc_pass", "memcached_pass")
APACHE_PASS_DIRECTIVES = ("proxypass", "proxypassmatch", "balancermember")
HAPROXY_SECTIONS = ("defaults", "backend", "listen")
MAX_INCLUDES = 500

Statement = Sequence[str]  # a directive and its arguments


@dataclass(frozen=True)
class ProxyProgram:
    """A proxy's conventions. `startup_paths` are read when its official image starts, but not by a reload."""

    name: str
    executables: tuple[str, ...]
    config_option: str
    default_configs: tuple[str, ...]
    separators: str  # the characters that end a statement
    list_addresses: Callable[[Sequence[Statement]], Iterator[str]]
    startup_paths: tuple[str, ...] = ()
    reload_command: tuple[str, ...] = ()


def _list_nginx_addresses(statements: Sequence[Statement]) -> Iterator[str]:
    """Skip an address with a variable and a server with `resolve`, which nginx looks up again."""
    groups = {words[1] for words in statements if words[0] == "upstream"}
    for directive, address, *options in statements:
        is_direct = directive in NGINX_PASS_DIRECTIVES and "$" not in address and _parse_host(address) not in groups
        if is_direct or (directive == "server" and "resolve" not in options):
            yield address


def _list_haproxy_addresses(statements: Sequence[Statement]) -> Iterator[str]:
    """Skip a server that has `resolvers`, which it can inherit from its section or from `defaults`."""
    section, resolves_by_default, resolves = "", False, False
    for directive, *arguments in statements:
        if directive in HAPROXY_SECTIONS:
            section, resolves = directive, resolves_by_default and directive != "defaults"
        elif directive == "default-server" and "resolvers" in arguments:
            resolves = True
            resolves_by_default = resolves_by_default or section in ("", "defaults")
        elif directive == "server" and not resolves and "resolvers" not in arguments:
            yield from arguments[1:2]


def _list_apache_addresses(statements: Sequence[Statement]) -> Iterator[str]:
    for directive, *arguments in statements:
        options = {argument.lower().partition("=")[0] for argument in arguments if not argument.lower().endswith("off")}
        if directive.lower() in APACHE_PASS_DIRECTIVES and options.isdisjoint(("disablereuse", "addressttl")):
            yield from (word for word in arguments if "://" in word and not word.startswith("balancer:"))


PROGRAMS = (
    ProxyProgram(
        "nginx",
        executables=("nginx", "nginx-debug", "openresty"),
        config_option="-c",
        default_configs=(
            "/etc/nginx/nginx.conf",
            "/usr/local/nginx/conf/nginx.conf",
            "/usr/local/openresty/nginx/conf/nginx.conf",
        ),
        separators=";{}",
        list_addresses=_list_nginx_addresses,
        startup_paths=("/etc/nginx/templates", "/docker-entrypoint.d"),
        reload_command=("nginx", "-s", "reload"),
    ),
    ProxyProgram(
        "HAProxy",
        executables=("haproxy",),
        config_option="-f",
        default_configs=("/usr/local/etc/haproxy/haproxy.cfg", "/etc/haproxy/haproxy.cfg"),
        separators="\n",
        list_addresses=_list_haproxy_addresses,
    ),
    ProxyProgram(
        "Apache",
        executables=("httpd", "httpd-foreground", "apache2", "apache2-foreground"),
        config_option="-f",
        default_configs=("/usr/local/apache2/conf/httpd.conf", "/etc/apache2/apache2.conf"),
        separators="\n",
        list_addresses=_list_apache_addresses,
    ),
)


def identify_program(command: Sequence[str]) -> ProxyProgram | None:
    """Return the proxy that a process runs. nginx changes its first word to "nginx:"."""
    executable = posixpath.basename(command[0]).removesuffix(":") if command else ""
    return next((program for program in PROGRAMS if executable in program.executables), None)


@dataclass
class ProxyConfig:
    """The files that a proxy would load now. Reading raises EngineApiError."""

    program: ProxyProgram
    container_files: ContainerFiles
    environment: Mapping[str, str] = field(repr=False)
    statements: list[Statement] = field(default_factory=list, repr=False)
    modified_at: dict[str, float] = field(default_factory=dict)  # by path

    def read(self, command: Sequence[str]) -> None:
        """Read the files that the proxy's command line names, or else its default one, and what they include."""
        paths = [path for option, path in pairwise(command) if option == self.program.config_option]
        for path in paths or self.program.default_configs:
            root = posixpath.dirname(path)
            if self.program.name == "Apache":  # which includes files from the directory above "conf"
                root = root.removesuffix("/conf")
            self._include(posixpath.join("/", path), root)
            if self.statements and not paths:
                return

    @property
    def hosts(self) -> set[str]:
        """The host names that the proxy resolves only once."""
        return {_parse_host(address) for address in self.program.list_addresses(self.statements)}

    @property
    def endpoints(self) -> set[tuple[str, int]]:
        """The host and port of every address that has both, whenever the proxy resolves it."""
        arguments = [argument for _directive, *words in self.statements for argument in words]
        ports = {address: address.rpartition("://")[2].partition("/")[0].partition(":")[2] for address in arguments}
        return {(_parse_host(address), int(port)) for address, port in ports.items() if PORT_PATTERN.fullmatch(port)}

    def _include(self, pattern: str, root: str) -> None:
        parts = posixpath.normpath(pattern).split("/")
        base = "/".join(takewhile(lambda part: not set(part) & set("*?["), parts))
        # Docker locks the container until an archive has been read, so finish one before requesting the next.
        for file in list(self.container_files.walk(base)):
            file_parts = file.path.split("/")
            is_match = len(file_parts) >= len(parts) and all(map(fnmatchcase, file_parts, parts))
            if file.link_target and file.path == base and len(file_parts) < len(parts):
                self._load(file, root, suffix=parts[len(file_parts) :])
            elif is_match and not file.is_directory:
                self._load(file, root)

    def _load(self, file: ContainerFile, root: str, suffix: Sequence[str] = ()) -> None:
        if file.path in self.modified_at or len(self.modified_at) == MAX_INCLUDES:
            return
        self.modified_at[file.path] = file.modified_at
        if file.link_target:
            self._include(posixpath.join(posixpath.dirname(file.path), file.link_target, *suffix), root)
            return
        text = COMMENT_PATTERN.sub("", file.content.decode(errors="replace"))
        if self.program.name != "nginx":  # whose variables are not those of the environment
            text = Template(text).safe_substitute(self.environment)
        for statement in re.split(f"[{self.program.separators}]", text):
            words = [word.strip("\"'") for word in statement.split()]
            if len(words) > 1 and words[0].lower() in ("include", "includeoptional"):
                self._include(posixpath.join(root, words[1]), root)
            elif len(words) > 1:
                self.statements.append(words)


def _parse_host(address: str) -> str:
    """Return the host in an address such as "http://web:8000/path" or "web:8000"."""
    return address.rpartition("://")[2].partition("/")[0].partition(":")[0].rstrip(".").lower()
