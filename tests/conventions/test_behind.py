"""What `bin/lock --behind` says of a package that has a newer version."""

from tests.conventions.behind import packages


def test_a_package_that_a_range_keeps_behind_is_told_with_the_range() -> None:
    newer = [
        {"name": "Django", "version": "5.2.20", "latest_version": "6.1"},
        {"name": "ruamel.yaml", "version": "0.19.1", "latest_version": "0.19.2"},
        {"name": "idna", "version": "3.20", "latest_version": "3.22"},
    ]
    told = list(packages(newer, ["django>=5.2.20,<5.3", "ruamel-yaml~=0.19.1", "uvloop; sys_platform != 'win32'"]))
    assert [line.split() for line in told] == [
        ["Django", "5.2.20", "6.1", "pyproject.toml", "wants", "<5.3,>=5.2.20"],
        ["ruamel.yaml", "0.19.1", "0.19.2"],
        ["idna", "3.20", "3.22"],
    ]
