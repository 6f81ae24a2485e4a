"""The proxies that keep the address that they resolved for an upstream's name, and how to read their configuration.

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
HAPROXY_ADDRESS_POSITIONS = {"server": 1, "server-template": 2}  # among the directive's arguments
NGINX_VARIABLE_PATTERN = re.compile(r"\$\{(\w+)\}|\$(\w+)")
NGINX_PATH_VARIABLES = ("request_uri", "uri", "document_uri", "is_args")  # end the host in an address
MAX_INCLUDES = 5000
MAX_BLOCK_DEPTH = 10
MAX_CACHE_SECONDS = 10  # a proxy that resolves a name again this soon is not worth a restart


@dataclass(frozen=True, eq=False)
class Statement:
    """A directive and its arguments. `parent` opens the nginx block that contains it."""

    words: Sequence[str]
    parent: Statement | None = None
    depth: int = 0


@dataclass(frozen=True)
class ProxyProgram:
    """A proxy's conventions. `startup_paths` are read when its official image starts, but not by a reload.

    `list_addresses` yields what it resolves once, and `list_cached_hosts` what it resolves again only after a delay.
    """

    name: str
    executables: tuple[str, ...]
    config_option: str
    default_configs: tuple[str, ...]
    statement_pattern: str  # captures a statement and the character that ends it
    list_addresses: Callable[[Sequence[Statement]], Iterator[str]]
    list_cached_hosts: Callable[[Sequence[Statement]], Iterator[str]] = lambda statements: iter(())
    startup_paths: tuple[str, ...] = ()
    reload_command: tuple[str, ...] = ()


def _list_nginx_addresses(statements: Sequence[Statement]) -> Iterator[str]:
    """Skip an address with a variable and a server with `resolve`, which nginx looks up with its resolver."""
    groups = _list_nginx_groups(statements)
    for directive, address, *options in (statement.words for statement in statements):
        is_direct = directive in NGINX_PASS_DIRECTIVES and "$" not in address and _parse_host(address) not in groups
        if is_direct or (directive == "server" and "resolve" not in options):
            yield address


def _list_nginx_cached_hosts(statements: Sequence[Statement]) -> Iterator[str]:
    """Yield the names that a resolver caches for long. Without `valid=` it uses the TTL, which is 600 s in Docker."""
    groups = _list_nginx_groups(statements)
    resolvers = {statement.parent: statement for statement in statements if statement.words[0] == "resolver"}
    variables = {name: {"/"} for name in NGINX_PATH_VARIABLES}
    for statement in statements:
        if statement.words[0] == "set":
            variables.setdefault(statement.words[1].lstrip("$").lower(), set()).add(statement.words[-1])
        elif statement.parent and statement.parent.words[0] == "map":
            variables.setdefault(statement.parent.words[-1].lstrip("$").lower(), set()).add(statement.words[-1])

    for statement in statements:
        block = statement.parent
        while block and block not in resolvers:
            block = block.parent
        if block not in resolvers or _has_short_ttl(resolvers[block].words, "valid"):
            continue
        directive, address, *options = statement.words
        if directive == "server" and "resolve" in options:
            yield _parse_host(address)
        elif directive in NGINX_PASS_DIRECTIVES and "$" in address:
            yield from _expand_nginx_host(address, variables) - groups


def _list_nginx_groups(statements: Sequence[Statement]) -> set[str]:
    return {statement.words[1].lower() for statement in statements if statement.words[0] == "upstream"}


def _expand_nginx_host(address: str, variables: Mapping[str, set[str]]) -> set[str]:
    """Return the hosts that an address can name, with "*" for a variable that the configuration does not set."""
    host = _parse_host(address)
    match = NGINX_VARIABLE_PATTERN.search(host)
    if match is None:
        return {host}
    others = dict(variables)
    values = others.pop(match[1] or match[2], {"*"})
    return {name for value in values for name in _expand_nginx_host(host.replace(match[0], value, 1), others)}


def _list_haproxy_addresses(statements: Sequence[Statement]) -> Iterator[str]:
    """Skip a server that has `resolvers`, which it can inherit from its section or from `defaults`."""
    section, resolves_by_default, resolves = "", False, False
    for directive, *arguments in (statement.words for statement in statements):
        if directive in HAPROXY_SECTIONS:
            section, resolves = directive, resolves_by_default and directive != "defaults"
        elif directive == "default-server" and "resolvers" in arguments:
            resolves = True
            resolves_by_default = resolves_by_default or section in ("", "defaults")
        elif directive in HAPROXY_ADDRESS_POSITIONS and not resolves and "resolvers" not in arguments:
            position = HAPROXY_ADDRESS_POSITIONS[directive]
            yield from arguments[position : position + 1]


def _list_apache_addresses(statements: Sequence[Statement]) -> Iterator[str]:
    for directive, *arguments in (statement.words for statement in statements):
        options = [argument.lower() for argument in arguments]
        resolves_again = "disablereuse=on" in options or _has_short_ttl(options, "addressttl")
        if directive.lower() in APACHE_PASS_DIRECTIVES and not resolves_again:
            yield from (word for word in arguments if "://" in word and not word.startswith("balancer:"))


def _has_short_ttl(words: Sequence[str], option: str) -> bool:
    """Return whether an option such as `valid=5s` is short. nginx treats 0 as unset."""
    matches = (re.fullmatch(rf"{option}=([0-9]{{1,9}})s?", word) for word in words)
    return any(match and 0 < int(match[1]) <= MAX_CACHE_SECONDS for match in matches)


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
        statement_pattern=r"((?:\$\{\w+\}|[^;{}])*)([;{}]?)",
        list_addresses=_list_nginx_addresses,
        list_cached_hosts=_list_nginx_cached_hosts,
        startup_paths=("/etc/nginx/templates", "/docker-entrypoint.d"),
        reload_command=("nginx", "-s", "reload"),
    ),
    ProxyProgram(
        "HAProxy",
        executables=("haproxy",),
        config_option="-f",
        default_configs=("/usr/local/etc/haproxy/haproxy.cfg", "/etc/haproxy/haproxy.cfg"),
        statement_pattern=r"(.*)(\n?)",
        list_addresses=_list_haproxy_addresses,
    ),
    ProxyProgram(
        "Apache",
        executables=("httpd", "httpd-foreground", "apache2", "apache2-foreground"),
        config_option="-f",
        default_configs=("/usr/local/apache2/conf/httpd.conf", "/etc/apache2/apache2.conf"),
        statement_pattern=r"(.*)(\n?)",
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
    _files: dict[str, list[ContainerFile]] = field(default_factory=dict, repr=False)  # by the path that was walked
    _included: set[tuple[str, Statement | None]] = field(default_factory=set, repr=False)  # path and block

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
    def startup_hosts(self) -> set[str]:
        """The host names that the proxy resolves only once."""
        return {_parse_host(address) for address in self.program.list_addresses(self.statements)}

    @property
    def hosts(self) -> set[str]:
        """The host names whose addresses the proxy keeps. "*" stands for a part that depends on the request."""
        return self.startup_hosts.union(self.program.list_cached_hosts(self.statements))

    @property
    def endpoints(self) -> set[tuple[str, int]]:
        """The host and port of every address that has both, whenever the proxy resolves it."""
        arguments = [argument for statement in self.statements for argument in statement.words[1:]]
        ports = {address: address.rpartition("://")[2].partition("/")[0].partition(":")[2] for address in arguments}
        return {(_parse_host(address), int(port)) for address, port in ports.items() if PORT_PATTERN.fullmatch(port)}

    def _include(self, pattern: str, root: str, block: Statement | None = None) -> None:
        parts = posixpath.normpath(pattern).split("/")
        base = "/".join(takewhile(lambda part: not set(part) & set("*?["), parts))
        if base not in self._files:
            # Docker locks the container until an archive has been read, so finish one before requesting the next.
            self._files[base] = list(self.container_files.walk(base))
        for file in self._files[base]:
            file_parts = file.path.split("/")
            is_match = len(file_parts) >= len(parts) and all(map(fnmatchcase, file_parts, parts))
            if file.link_target and file.path == base and len(file_parts) < len(parts):
                self._load(file, root, block, suffix=parts[len(file_parts) :])
            elif is_match and not file.is_directory:
                self._load(file, root, block)

    def _load(self, file: ContainerFile, root: str, block: Statement | None, suffix: Sequence[str] = ()) -> None:
        """Parse a file that is included in `block`. A snippet can be included in several blocks."""
        is_too_deep = block is not None and block.depth > MAX_BLOCK_DEPTH  # as when a block includes its own file
        if (file.path, block) in self._included or len(self._included) == MAX_INCLUDES or is_too_deep:
            return
        self._included.add((file.path, block))
        self.modified_at[file.path] = file.modified_at
        if file.link_target:
            self._include(posixpath.join(posixpath.dirname(file.path), file.link_target, *suffix), root, block)
            return
        text = COMMENT_PATTERN.sub("", file.content.decode(errors="replace"))
        if self.program.name != "nginx":  # whose variables are not those of the environment
            text = Template(text).safe_substitute(self.environment)
        for part, separator in re.findall(self.program.statement_pattern, text):
            words = [word.strip("\"'") for word in part.split()] or [""]
            statement = Statement(words, block, block.depth + 1 if block else 0)
            if len(words) > 1 and words[0].lower() in ("include", "includeoptional"):
                self._include(posixpath.join(root, words[1]), root, block)
            elif len(words) > 1:
                self.statements.append(statement)
            if separator == "{":
                block = statement
            elif separator == "}" and block:
                block = block.parent


def _parse_host(address: str) -> str:
    """Return the host in an address such as "http://web:8000/path" or "web:8000"."""
    return address.rpartition("://")[2].partition("/")[0].partition(":")[0].rstrip(".").lower()
