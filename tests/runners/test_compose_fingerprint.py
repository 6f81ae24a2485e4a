"""A project's fingerprint changes with every file that Compose reads, or else the project has none."""

import os

import pytest

from rollback_portal.runner.compose.file_references import UnknownInputsError, list_referenced_paths
from rollback_portal.runner.compose.fingerprint import compute_fingerprint
from rollback_portal.runner.compose.project import Project
from rollback_portal.runner.compose.target import parse_target
from tests.runners.support.compose_layouts import SELECTIONS

NESTED_FILES = {
    "shop/compose.yaml": "include:\n- path: ../lib/app.yaml\n  project_directory: ../data\n",
    "lib/app.yaml": "services:\n  web:\n    extends: {file: base/web.yaml, service: web}\n",
    "data/base/web.yaml": "services:\n  web:\n    env_file:\n      - {path: optional.env, required: false}\n",
}


def write_files(directory, files):
    for name, text in files.items():
        (directory / name).parent.mkdir(parents=True, exist_ok=True)
        (directory / name).write_text(text)


def fingerprint(directory, **keys):
    target = parse_target("shop", {"directory": str(directory), "compose_command": ["/bin/sh"], **keys})
    return compute_fingerprint(Project(target.settings, context=None))


@pytest.mark.parametrize(
    "text",
    [
        "env_file:\n- a.env # it's $HOME\n\n# comment\n-  'my b.env'\nimage: app:${TAG}",
        "\ufeffinclude:\r\n- a.env\r\n- my b.env  \r\nname: $NAME\r\n",
        "  env_file: !override &files\n    - path: a.env\n      required: false\n    - my b.env\n  image: $IMAGE",
        "web: {env_file: [a.env,\n my b.env], image: $IMAGE}",
        '{"command":"a #b","env_file":"a.env","label_file":[{"path":"my b.env"}],"image":"$IMAGE"}',
        "a:\n  extends: web\n  env_file : a.env\nb:\n  extends:\n    service: $NAME\n    file: my b.env",
    ],
)
def test_paths_are_found_in_each_yaml_style(text):
    assert list_referenced_paths(text) == {"a.env", "my b.env"}


@pytest.mark.parametrize(
    "value",
    [
        *("${STAGE}.env", ".env.$STAGE", "*files", "{<<: *base}", "~/a.env", ">-\n  a.env", "a\n  b.env", "a,b.env"),
        *("a[1].env", '"a\\x62"', "'it''s'", "[oci://registry.test/app]", "[github.com/acme/app]", "\n  <<: *base"),
    ],
)
def test_value_that_is_not_a_literal_path_is_unknown(value):
    with pytest.raises(UnknownInputsError):
        list_referenced_paths(f"include: {value}\n")


@pytest.mark.parametrize("value", ["*base", "\n  <<: *base"])
def test_alias_in_extends_is_not_taken_for_a_service_name(value):
    with pytest.raises(UnknownInputsError):
        list_referenced_paths(f"extends: {value}\n")


@pytest.mark.parametrize("selection", SELECTIONS.values(), ids=list(SELECTIONS))
def test_every_file_of_a_layout_counts_and_others_do_not(tmp_path, selection):
    write_files(tmp_path, selection.files)
    for name in {*selection.files, selection.env_file}:
        before = fingerprint(tmp_path, **selection.settings)
        (tmp_path / "app.log").write_text(name)
        assert fingerprint(tmp_path, **selection.settings) == before
        (tmp_path / name).write_text(selection.files.get(name, "") + "\n")
        assert fingerprint(tmp_path, **selection.settings) not in (before, None), name


@pytest.mark.parametrize(
    "name", [*NESTED_FILES, "shop/compose.override.yml", "data/.env", "data/base/optional.env", "docker/config.json"]
)
def test_nested_and_new_files_count(tmp_path, name):
    write_files(tmp_path, NESTED_FILES)
    variables = {"DOCKER_CONFIG": str(tmp_path / "docker")}
    before = fingerprint(tmp_path / "shop", set=variables)
    write_files(tmp_path, {name: "\n"})
    assert before
    assert fingerprint(tmp_path / "shop", set=variables) != before


def test_symlinks_are_followed(tmp_path):
    files = dict.fromkeys(["releases/1/compose.yaml", "releases/2/compose.yaml"], "env_file: ../common.env\n")
    write_files(tmp_path, files | {"secrets": "A=1"})
    (tmp_path / "releases/common.env").symlink_to("../secrets")
    current = tmp_path / "current"
    current.symlink_to("releases/1")
    original = fingerprint(current)

    (tmp_path / "secrets").write_text("A=2")
    edited = fingerprint(current)
    current.unlink()
    current.symlink_to("releases/2")

    assert original != edited != fingerprint(current)


@pytest.mark.parametrize(
    ("files", "keys"),
    [
        ({"compose.yaml": "env_file: pipe\n"}, {}),
        ({".env": "COMPOSE_FILE=compose.yaml:${STAGE}.yaml\n"}, {}),
        ({".env": "\ufeffCOMPOSE_FILE=other.yaml\n"}, {}),
        ({"a.env": "COMPOSE_FILE=other.yaml\n"}, {"set": {"COMPOSE_ENV_FILES": "a.env"}}),
        ({}, {"compose_command": ["/usr/bin/env", "docker", "compose"]}),
    ],
)
def test_project_with_unknown_inputs_has_no_fingerprint(tmp_path, files, keys):
    write_files(tmp_path, {"compose.yaml": "", **files})
    os.mkfifo(tmp_path / "pipe")
    assert fingerprint(tmp_path, **keys) is None


def test_project_behind_a_wrapper_script_has_no_fingerprint(tmp_path):
    write_files(tmp_path, {"compose.yaml": "", "wrapper": "#!/bin/sh\n"})
    (tmp_path / "wrapper").chmod(0o755)
    assert fingerprint(tmp_path, compose_command=[str(tmp_path / "wrapper")]) is None
