"""The env file parser and editor, compared with real Compose. Only `config` runs, so no Docker Engine is needed."""

import json
import os
import random
import subprocess
from types import SimpleNamespace

import pytest

from rollback_portal.runner.compose.configuration import list_configured_values
from rollback_portal.runner.compose.env_files import edit_assignments, get_value, parse_assignments
from rollback_portal.runner.compose.history import History
from rollback_portal.runner.compose.project import Project, ProjectSettings
from rollback_portal.runner.compose.restore import ConfigurationRestore
from rollback_portal.runner.protocol import JobResult, JobStatus
from tests.runners.support.fake_engine import find_compose

pytestmark = pytest.mark.skipif(not find_compose(), reason="The Docker Compose plugin is not installed.")

NAMES = ("TAG", "MY_TAG", "a.b", "a-b", "exported", "GRÖSSE")
BARE_VALUES = ("", "1.10", "a b", "a#b", "a\t#b", "#fff", "it's", "a=b:c", "a\\", "$$5", "é")
QUOTED_VALUES = ('""', '"a # b"', "'$a'", '"a\\"b"', '"a\\\\"', "'it\\'s'", '"a\nTAG=inner\n"', "'a\n# b'")
VALUES = BARE_VALUES + QUOTED_VALUES


def generate_file(rng):
    lines = []
    for _ in range(rng.randint(1, 5)):
        prefix = rng.choice(["", "", "  ", "\t", "\xa0", "export ", "export\t", "# TAG='\n", "\n", "UNSET\n"])
        suffix = rng.choice(["", "", "  ", " # it's", "\t# note", "#x", " MY_TAG=2"])
        lines.append(prefix + rng.choice(NAMES) + rng.choice(["=", "=", " = ", ": "]) + rng.choice(VALUES) + suffix)
    text = rng.choice(["", "\ufeff"]) + "\n".join(lines) + rng.choice(["", "\n"])
    return text.replace("\n", rng.choice(["\n", "\r\n"]))


def run(argv, directory, environment, capture):
    process = subprocess.run(argv, cwd=directory, env=environment, capture_output=True, text=True, check=False)
    data = {"stdout": process.stdout}
    return JobResult(JobStatus.FINISHED, exit_code=process.returncode, output=process.stderr, data=data)


def create_project(directory, env_files):
    services = {name: {"image": "shop:1", "env_file": [path]} for name, path in env_files.items()}
    (directory / "compose.yaml").write_text(json.dumps({"services": services}))
    variables = {"PATH": os.environ["PATH"], "HOME": str(directory), "DOCKER_HOST": f"unix://{directory}/none.sock"}
    settings = ProjectSettings(directory, "shop", (), "", (), (find_compose(),), variables)
    project = Project(settings, SimpleNamespace(run=run, state_directory=directory))
    project.read_image_settings = lambda image_ids: {"sha256:1": {}}
    return project


def read_with_compose(directory, texts):
    env_files = {f"service-{index}": f"{index}.env" for index in range(len(texts))}
    for path, text in zip(env_files.values(), texts, strict=True):
        (directory / path).write_bytes(text.encode())
    values = list_configured_values(create_project(directory, env_files).read_config())
    return [values[service] for service in env_files]


def format_file(values):
    return "".join(f"{name}={value}\n" for name, value in values.items() if value is not None)


@pytest.mark.parametrize("edit_count", [0, 2])
def test_compose_reads_the_same_values_from_generated_files(tmp_path, edit_count):
    rng = random.Random(edit_count)
    edited, canonical = [], []
    for _ in range(300):
        text = generate_file(rng)
        edits = {name: rng.choice([None, rng.choice(VALUES)]) for name in rng.sample(NAMES, edit_count)}
        edited.append(edit_assignments(text, edits))
        canonical.append(format_file(parse_assignments(text) | edits))

    actual, expected = read_with_compose(tmp_path, edited), read_with_compose(tmp_path, canonical)

    for text, actual_values, expected_values in zip(edited, actual, expected, strict=True):
        assert actual_values == expected_values, repr(text)
        assert parse_assignments(text).keys() == actual_values.keys(), repr(text)
        for name, value in actual_values.items():
            written = get_value(text, name)
            has_escapes = "$" in written or "\\" in written
            assert written == value or has_escapes, repr(text)


def deploy(project):
    config = project.read_config()
    settings = list_configured_values(config)["web"]
    container = SimpleNamespace(number="1", image_id="sha256:1", created_at="2026-01-01T00:00:00Z", settings=settings)
    container.engine_variables = frozenset()
    return SimpleNamespace(config=config, containers={"web": [container]}, data_stores=set())


@pytest.mark.parametrize(
    ("template", "changed_file"),
    [
        ("${UNSET:-good}.env", "good.env"),
        ("./$STAGE.env", "good.env"),
        ("${HOME}/good.env", "good.env"),
        ("${STAGE}.env", ".env"),
    ],
)
def test_env_file_with_a_variable_in_its_path_is_restored(tmp_path, template, changed_file):
    files = {".env": "STAGE=good\n", "good.env": "\ufeffMODE=good\n", "bad.env": "MODE=bad\n"}
    for name, text in files.items():
        (tmp_path / name).write_text(text)
    project = create_project(tmp_path, {"web": template})
    history = History(project)
    configuration = history.configurations.observe(deploy(project), is_finished=True)
    release = SimpleNamespace(version="1", configuration=configuration)
    (tmp_path / changed_file).write_text(files[changed_file].replace("good", "bad"))

    with ConfigurationRestore(project, deploy(project), history, release).apply():
        assert {name: (tmp_path / name).read_text() for name in files} == files
