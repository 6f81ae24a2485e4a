"""Finds and parses the commands in Markdown instructions. Nothing is executed, and unbalanced quotes are accepted."""

from __future__ import annotations

import re
from collections.abc import Iterator
from dataclasses import dataclass

MAX_NESTING = 8  # of wrappers and quoted scripts, as in ssh HOST "sudo sh -c '...'"
EXECUTABLE_RE = re.compile(
    r"alembic|ansible(?:-playbook)?|apt(?:-get)?|argocd|aws|az|bash|bosh|brew|bun|bundle|cap|cargo|cat|cd|cf|chmod"
    r"|chown|composer|consul|convex|copilot|cp|createdb|crontab|curl|dc|deno|dig|dnf|docker(?:-compose)?|dokku|dotnet"
    r"|dpkg|dropdb|eb|echo|export|find|firebase|fly|flux|flyway|gcloud|gh|git|glab|go|gradle|grep|gsutil|gunzip|helm"
    r"|heroku|java|jq|kamal|kill|kubectx|kustomize|liquibase|ln|ls|make|mariadb|mkdir|mongo(?:dump|restore|sh)?|mount"
    r"|mv|mvn|mysql(?:dump)?|netlify|nginx|node|nomad|np[mx]|oc|openssl|pg_\w+|pgbackrest|php|ping|pip3?|pkill|pm2|pnpm"
    r"|podman|poetry|prisma|ps|psql|pulumi|python3?|rails|railway|rake|render|rm|rsync|ruby|sam|scp|sed|serverless"
    r"|service|sh|sleep|sls|sqlcmd|sqlite3|ssh|stern|sudo|supabase|tail|tar|tee|terraform|terragrunt|tofu|touch|ufw"
    r"|unzip|uv|vault|vc|velero|vercel|watch|wget|wp|wrangler|yarn|yum|zcat|[a-z]+(?:ctl|-cli)|kafka-[\w.-]+"
    r"|(?:\.{1,2}[/\\]|~/|/(?:usr|opt|bin|srv|etc)/|bin/)[\w./\\-]+|[\w./-]+\.(?:sh|ps1)"
    r"|(?i:(?:copy|get|invoke|remove|restart|set|start|stop)-(?:item|location|restmethod|service|webrequest))"
)
SQL_RE = re.compile(
    r"(?:select\s(?!the\b)|update\s+\S+\s+set\b|delete\s+from\s|insert\s+into\s|truncate\s+(?!table\W*$|the\b|-)\S"
    r"|(?:alter|create|drop|restore)\s+(?:column|database|index|keyspace|materialized|role|schema|table|type|user|view)"
    r"\s+\S|(?:grant|revoke)\s+(?:all|select)|(?:begin|commit|rollback);|flush(?:all|db)\b)",
    re.IGNORECASE,
)
PROSE_RE = re.compile(r"(?!echo)\S+ (?:an?|and|are|back|can|has|is|it|of|or|sure|that|the|this|to|was|will|with|your) ")
UNKNOWN_COMMAND_RE = re.compile(r"[a-z][\w./-]*(?: [^\s=:]|$)")
PROMPT_RE = re.compile(r"^\s*(?:[\w.@~/:-]*\$|[\w.-]+@\S+[#%]|PS[^>\n]*>|[\w:.]+(?: \[\S+\])?(?:=?>|=#)|[%❯])\s+")
ASSIGNMENT_RE = re.compile(r"[A-Za-z_]\w*=")
FENCE_RE = re.compile(r"([ \t>]*(?:(?:[-*+]|\d+[.)]) +)?)(`{3,}+|~{3,}+)[ \t]*+([\w-]*+)[^`]*")
SHELL_LANGUAGE_RE = re.compile(r"(?:ba|z|fi)?sh|shell|powershell|pwsh|ps1|cmd|bat|\w*sql|redis|mongo\w*")
OUTPUT_INTRO_RE = re.compile(r"\b(?:output|should (?:see|show|print)|prints)\b[^\n.]{0,30}\Z", re.IGNORECASE)
INLINE_CODE_RE = re.compile(r"(?<!`)`([^`\n]+)`(?!`)")
INSTRUCTION_PREFIX_RE = re.compile(
    r"\A[\s>]*(?:(?:[-*+]|\d+[.)]) +)?(?:(?:[Rr]un|[Ee]xecute):? +|[A-Z][\w ]{0,60}: +)?"
)
# An imperative that starts its clause, unlike the negation in "If the jobs do not run:".
PROHIBITION_RE = re.compile(
    r"(?:(?:^|[^\w\s]|\b(?:and|but|please|so|you)) {0,4}[*_]{0,2}(?:never|(?:do |must |should )?not|don['’]?t)[*_]{0,2}"
    r"(?: ever| just)?(?: run| use| execute| do| try)?|\b(?:avoid|instead of|rather than)[*_]{0,2}(?: running| using)?)"
    r"(?: (?:an?|the|this|these|following|commands?)){0,3}[*_: ]{0,5}\Z",
    re.IGNORECASE,
)
COMMENT_LINE_RE = re.compile(r"(?<!\\\n)^[ \t]*(?:#|--(?!\S)|//|REM ).*\n?", re.MULTILINE)
CONTINUATION_RE = re.compile(
    r"(?: ?\\|\s[`^]|(?<=\|)|(?<=&&))[ \t]{0,8}\n[ \t]*|(?<=SELECT)\n[ \t]*"
    r"|(?<![;\n])\n[ \t]*(?=(?:ADD|AND|DROP COLUMN|FROM|GROUP|JOIN|LEFT|LIMIT|OR|ORDER|SET \w+ =|VALUES|WHERE) )"
    r"|(?<=\w,)\n[ \t]+"
)
LINE_RE = re.compile(r"""(?:\\.|"(?:\\.|[^"\\])*+"|(?<![\w'])'[^']*+'|(?<!\S)\#[^\n]*+|[^\n])++""", re.DOTALL)
HEREDOC_RE = re.compile(r"(?<!<)<<-? ?['\"]?(\w+)")
SUBSTITUTION_RE = re.compile(r"[$<]\(((?:[^()]|\([^()]*+\))*+)\)")
# Neither the blank <host> nor the array in NAMES=(a b) is shell syntax that matters here.
OPAQUE_RE = re.compile(r"(?<!<)<[A-Za-z][\w ./-]{0,90}(?<! )(?<! \d)>|(?<==)\([^()]*+\)")
TOKEN_RE = re.compile(
    r"""\#.*|(?P<operator><<<|<<-?|[\d&]?>>?&?|\|\||\|&?|&&|[<;&()\n])"""
    r"""|(?P<word>(?:"(?:\\.|[^"\\])*+"|'[^']*+'|\\.|[^\s<>|;&()])++)"""
)
QUOTED_RE = re.compile(r"""\\.|"((?:\\.|[^"\\])*+)"|'([^']*+)'""")
ALIASES = {"docker-compose": "docker compose", "dc": "docker compose", "podman": "docker", "oc": "kubectl"}
ALIASES |= {"k": "kubectl", "tofu": "terraform", "terragrunt": "terraform", "flyctl": "fly", "mariadb": "mysql"}
# Programs whose global options, such as `-n shop`, may precede the subcommand.
GLOBAL_OPTIONS_RE = re.compile(r"docker compose|(?:aws|docker|gcloud|git|helm|kubectl|systemctl|terraform)(?= )")
# Commands that run another command. Those in the group `host` take a host or container first.
WRAPPER_RE = re.compile(
    r"(?:(?P<host>ssh|su(?! -c)|timeout|kubectl exec|docker (?:compose )?(?:exec|run))"
    r"|(?:bundle|pnpm) exec|(?:heroku|poetry|railway|uv) run"
    r"|fly ssh console|sudo|su|env|time|nice|nohup|watch|xargs|npx|bunx|(?:ba|z)?sh|python3?|php|node|tsx"
    r"|if|elif|then|else|while|until|do|!|\{)(?= )"
)
# Commands that run whatever follows `--` or `--command`.
REMOTE_COMMAND_RE = re.compile(r"(?!npm|pnpm|yarn)\S+(?: \w+)? (?:exec|execute-command|run|ssh)\b|dotenv|runuser")
VALUE_OPTION_RE = re.compile(
    r"ssh -[Jilop]|git -[Cc]|sudo -[gu]|(?:nice|watch|xargs) -[InP]|(?:docker|fly|helm|heroku|kubectl) -[Haefnpuvw]"
    r"|(?!systemctl)\S+ --(?:app|context|env|env-file|file|kube-context|kubeconfig|name|namespace|network|output"
    r"|profile|project|project-directory|project-name|region|user|volume|workdir)"
)
READ_ONLY_RE = re.compile(
    r"(?:\[\[?|\}|awk|base64|basename|bc|cat|cd|column|cut|date|df|diff|dig|dirname|done|du|echo|else|env$|exit|export"
    r"|fi|for|free|[ez]?grep|head|host|hostname|jq|kubectx|kubens|less|local|ls|lsof|netstat|nginx -t|nslookup|open"
    r"|pg_isready|pgrep|ping|printenv|printf|ps|pwd|read|readlink|seq|set [-+]\w+|sleep|sort|ss|stat|stern|tail|test"
    r"|top|tr|true|uniq|uptime|wc|which|whoami|write-host|zcat|\S+ --version$|service \S+ status"
    r"|(?:sed|yq)(?!.* -(?:[a-zE]{0,4}i|-in-?place))|find(?!.* -(?:delete|exec))|journalctl(?!.* --(?:vacuum|rotate))"
    r"|curl(?!.* (?:-[a-zA-Z]{0,8}(?:[dFTOK]|X(?! ?(?:GET|HEAD))|o(?! ?/dev/null))|--(?:data|form|json|upload)"
    r"|--request(?!.GET)|--output(?!./dev/null)))|gh api(?!.* (?:-[XfF]|--(?:method|field|raw-field|input)))"
    r"|kubectl (?:argo rollouts )?(?:get|describe|logs|top|wait|diff|events|explain|version|cluster-info|port-forward"
    r"|auth can-i|config (?:view|(?:current|get|set|use)-contexts?)|(?:rollout )?(?:status|history))"
    r"|helm (?:list|ls|history|hist|status|get|show|diff|search|template|version|repo (?:list|update))"
    r"|docker (?:(?:compose|container|image|network|node|service|stack|volume|manifest) )?"
    r"(?:ps|ls|logs|images|inspect|stats|top|info|version|history|services|config(?! (?:rm|create)))"
    r"|git (?:log|status|diff|show|fetch|describe|rev-parse|rev-list|reflog(?! expire| delete)|blame|ls-remote"
    r"|(?:tag|branch|remote)(?:$| -l| --(?:list|sort|contains|show-current|merged)\S*)|(?:branch|remote) -[arv]+$)"
    r"|aws \S+ (?:(?:describe|list|get|filter|lookup)-\S+|ls|query|scan|tail|wait|update-kubeconfig)"
    r"|(?:gcloud|az|gh|glab|doctl|argocd|flux|fly|netlify|nomad|pm2|railway|supervisorctl|terraform|vercel|wrangler)"
    r"(?: (?!(?:apply|create|delete|deploy|destroy|promote|(?:re)?start|rm|rollback|set|ssh|stop|sync|update\S*"
    r"|workflow run) )[a-z][a-z0-9-]*){0,4} (?:(?:get|list|print)(?:-\S+)?|ls|describe|show|view|status|logs?|read"
    r"|tail|history|watch|wait|checks|diff|inspect|plan|output|validate|login|whoami)"
    r"|gcloud config set|az account set|(?:fly|heroku) (?:releases(?! rollback)|releases:info|logs|ps(?! [a-z]))"
    r"|systemctl (?:status|show|cat|is-\w+|list-\S+)|alembic (?:current|history|heads)|manage\.py showmigrations"
    r"|redis-cli(?: -[hpanu] \S+){0,5} (?i:ping|info|get|keys|dbsize|ttl|llen))(?: |$)"
)
SQL_CLIENTS = frozenset({"psql", "mysql", "sqlite3", "sqlcmd", "clickhouse-client", "cqlsh"})
QUERY_RE = re.compile(r"(?:^|[\s=])(?:select\s|show\s|\\[dl]|-l$)", re.IGNORECASE)
WRITE_RE = re.compile(
    r"\b(?:alter|call|copy|create|delete|drop|grant|insert|into|revoke|set|setval|truncate|update|source"
    r"|pg_(?:terminate|cancel|promote|reload|drop)\w*)\b| -f| --file|\\i",
    re.IGNORECASE,
)


@dataclass(frozen=True)
class Command:
    """A simple command without its wrappers, global options and quotes."""

    text: str
    input: str = ""  # "< FILE", or the command that is piped into this one

    @property
    def is_sql(self) -> bool:
        return self.text.partition(" ")[0] in SQL_CLIENTS or bool(SQL_RE.match(self.text))

    @property
    def is_read_only(self) -> bool:
        if self.is_sql:
            return bool(QUERY_RE.search(self.text)) and not (self.input or WRITE_RE.search(self.text))
        return bool(READ_ONLY_RE.match(self.text))


def is_command(line: str) -> bool:
    """Return whether a line is a shell command or an SQL statement rather than a sentence."""
    line = PROMPT_RE.sub("", line).strip()
    program = line.partition(" ")[0]
    if SQL_RE.match(line):
        return program.isupper() or (program.islower() and line.endswith(";"))
    if ASSIGNMENT_RE.match(program):
        return program.partition("=")[0].isupper() and ("$(" in line or any(map(EXECUTABLE_RE.fullmatch, line.split())))
    return bool(EXECUTABLE_RE.fullmatch(program)) and not PROSE_RE.match(line)


def is_read_only(command: str) -> bool:
    """Return whether a command line is known to change nothing outside the operator's own session."""
    return all(part.is_read_only for part in parse(command))


def changes_something(markdown: str) -> bool:
    """Return whether the text tells the reader to run a command that is not known to be read-only."""
    return not all(map(is_read_only, find_commands(markdown)))


def find_commands(markdown: str) -> list[str]:
    """Return the logical command lines to run, in order, without prompts, comments, output or prohibited commands."""
    commands: list[str] = []
    lines, intro = iter(re.sub(r"\\\n", "\\\\\0", markdown.replace("\r\n", "\n")).split("\n")), ""
    for line in lines:
        if fence := FENCE_RE.fullmatch(line):
            body = []
            for code in lines:
                if code.lstrip(" \t>").startswith(fence[2]):
                    break
                body.append(code.lstrip(" \t>") if ">" in fence[1] else code)
            if not PROHIBITION_RE.search(intro):
                commands += _find_in_block("\n".join(body).replace("\0", "\n"), fence[3].lower(), intro)
            intro = ""
        elif line.strip():
            commands += _find_in_prose(line.replace("\\\0", " "))
            intro = line.rstrip()[-80:]
    return commands


def _find_in_prose(line: str) -> Iterator[str]:
    bare = INSTRUCTION_PREFIX_RE.sub("", line).strip()
    if "`" not in line and is_command(bare) and (re.search(r" -|[/<|=;$]", bare) or line.startswith("    ")):
        yield PROMPT_RE.sub("", bare)
    yield from _find_in_code_spans(line)


def _find_in_code_spans(line: str) -> Iterator[str]:
    previous_end = 0
    is_prohibited = False
    for span in INLINE_CODE_RE.finditer(line):
        before = line[previous_end : span.start()]
        previous_end = span.end()
        code = PROMPT_RE.sub("", span[1]).strip()
        is_listed = is_prohibited and before.strip(" ,") in {"", "or", "and", "nor"}
        is_prohibited = is_listed or bool(PROHIBITION_RE.search(before[-80:]))
        is_name = " " not in code and not code.startswith(("./", "FLUSH"))  # of a program or a file
        is_runnable = is_command(code) or (UNKNOWN_COMMAND_RE.match(code) and " -" in code)
        if is_runnable and not is_prohibited and (not is_name or before.lower().endswith(("run ", "execute "))):
            yield code


def _find_in_block(body: str, language: str, intro: str) -> Iterator[str]:
    lines = [line.strip() for line in LINE_RE.findall(CONTINUATION_RE.sub(" ", COMMENT_LINE_RE.sub("", body)))]
    is_session = any(line.startswith("$ ") for line in lines)  # the lines without a prompt are output
    is_script = bool(SHELL_LANGUAGE_RE.fullmatch(language))
    is_unlabelled = language in {"", "console"} and not OUTPUT_INTRO_RE.search(intro)
    terminator = ""  # of the open here-document
    is_data = False
    for line in filter(None, lines):
        if line == terminator:
            terminator = ""
            continue
        if terminator and is_data:
            continue
        is_unknown_command = UNKNOWN_COMMAND_RE.match(line) or ASSIGNMENT_RE.match(line)
        is_runnable = is_script or is_command(line) or (is_unlabelled and is_unknown_command)
        if terminator or PROMPT_RE.match(line) or (is_runnable and not is_session):
            yield PROMPT_RE.sub("", line)
            if heredoc := HEREDOC_RE.search(line):  # a here-document is a script only for a shell or a database
                terminator = heredoc[1]
                is_data = not re.search(r"\b(?:\w{0,4}sql\w{0,4}|mongo\w*|redis|\w{0,2}sh)\b", line)


def parse(line: str, stdin: str = "", depth: int = 0) -> Iterator[Command]:
    """Split a command line into simple commands, including those in `$(...)` and in quoted scripts."""
    line = OPAQUE_RE.sub("BLANK", PROMPT_RE.sub("", line)).strip()
    if depth > MAX_NESTING or SQL_RE.match(line):
        yield Command(line, stdin)
        return
    for script in SUBSTITUTION_RE.findall(line):
        if not script.startswith("("):  # $((...)) is arithmetic
            yield from parse(script, "", depth + 1)
    words: list[str] = []
    source, redirection, writes_file = stdin, "", False
    for token in TOKEN_RE.finditer(SUBSTITUTION_RE.sub("OUTPUT", line) + "\n"):
        operator, word = token["operator"], token["word"]
        if word and redirection:
            if redirection == "<" and word != "/dev/null":
                source = f"< {word}"
            writes_file |= redirection.endswith(">") and not word.startswith("/dev/std") and word != "/dev/null"
            redirection = ""
        elif word:
            words.append(QUOTED_RE.sub(_unquote, word))
        elif operator and ("<" in operator or ">" in operator):
            redirection = "" if operator == "<<<" else operator
        elif operator:
            commands = list(_unwrap(words, source, depth))
            yield from commands
            if writes_file:
                yield Command("tee")
            source = commands[-1].text if commands and operator in {"|", "|&"} else stdin
            words, redirection, writes_file = [], "", False


def _unquote(match: re.Match[str]) -> str:
    return match[0] if match.lastindex is None else match[2] or (match[1] or "").replace('\\"', '"')


def _unwrap(words: list[str], stdin: str, depth: int) -> Iterator[Command]:
    """Yield the command that `words` runs, looking through wrappers such as sudo, ssh and `docker exec`."""
    words = words[next((index for index, word in enumerate(words) if not ASSIGNMENT_RE.match(word)), len(words)) :]
    if not words:
        return
    program = re.split(r"/|(?<=.)\\", words[0])[-1].lower().removesuffix(".exe")
    words = [*ALIASES.get(program, program).split(" "), *words[1:]]
    for _ in range(2):  # docker --context x compose -f y up
        if prefix := GLOBAL_OPTIONS_RE.match(" ".join(words[:3])):
            length = prefix[0].count(" ") + 1
            words = words[:length] + _skip_options(words[length:], words[0])
    inner: list[str] = []
    opening = " ".join(words[:4])
    separator = next((index for index, word in enumerate(words) if word in {"--", "--command"}), 0)
    if separator and REMOTE_COMMAND_RE.match(opening):
        inner = words[separator + 1 :]
    elif wrapper := WRAPPER_RE.match(opening):
        inner = _skip_options(words[wrapper[0].count(" ") + 1 :], words[0])
        inner = _skip_options(inner[1:], words[0]) if wrapper["host"] else inner
    if not inner or depth >= MAX_NESTING:
        yield Command(" ".join(words), stdin)
    elif " " in inner[0] and (len(inner) == 1 or not ASSIGNMENT_RE.match(inner[0])):
        yield from parse(" ".join(inner), stdin, depth + 1)
    else:
        yield from _unwrap(inner, stdin, depth + 1)


def _skip_options(words: list[str], program: str) -> list[str]:
    index = 0
    while index < len(words) and words[index].startswith("-"):
        index += 2 if VALUE_OPTION_RE.fullmatch(f"{program} {words[index]}") else 1
    return words[index:]
