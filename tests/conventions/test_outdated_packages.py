"""The output of `bin/lock --behind` for outdated packages."""

from tests.conventions.behind import list_outdated_packages


def test_package_held_back_by_constraint_is_listed_with_it() -> None:
    outdated = [
        {"name": "Django", "version": "5.2.20", "latest_version": "6.1"},
        {"name": "ruamel.yaml", "version": "0.19.1", "latest_version": "0.19.2"},
        {"name": "idna", "version": "3.20", "latest_version": "3.22"},
    ]
    lines = list(
        list_outdated_packages(
            outdated, ["django>=5.2.20,<5.3", "ruamel-yaml~=0.19.1", "uvloop; sys_platform != 'win32'"]
        )
    )
    assert [line.split() for line in lines] == [
        ["Django", "5.2.20", "6.1", "pyproject.toml", "wants", "<5.3,>=5.2.20"],
        ["ruamel.yaml", "0.19.1", "0.19.2"],
        ["idna", "3.20", "3.22"],
    ]
