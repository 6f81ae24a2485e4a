"""Where the databases live when they cannot live in the data directory, and that a copy never takes them over."""

import shutil
from pathlib import Path

import pytest

from rollback_portal.instance.data_dir import Places
from rollback_portal.instance.privileges import Runner, housing
from rollback_portal.instance.terminal import Trouble


@pytest.fixture
def house(places: Places, tmp_path: Path) -> Path:
    """A folder elsewhere that the databases live in since an earlier start."""
    house = tmp_path / "elsewhere"
    (house / "postgres").mkdir(parents=True)
    places.databases.symlink_to(house)
    assert housing(places.databases, Runner()) == house
    return house


@pytest.fixture
def copy(places: Places, house: Path) -> Places:
    """What `cp -a`, `rsync -a` and `tar` make of such a data directory: they copy the link alone."""
    return Places(shutil.copytree(places.data, places.data.with_name("copy"), symlinks=True))


def test_a_copy_does_not_take_over_the_databases_of_the_original(places: Places, copy: Places, house: Path) -> None:
    with pytest.raises(Trouble, match=rf"those of {places.data}\. Nothing was started"):
        housing(copy.databases, Runner())
    assert housing(places.databases, Runner()) == house


def test_starting_a_copy_over_leaves_the_databases_of_the_original(copy: Places, house: Path) -> None:
    copy.empty()
    assert not copy.databases.is_symlink()
    assert (house / "postgres").exists()


def test_a_copy_without_its_databases_is_refused_and_not_begun_anew(copy: Places, house: Path) -> None:
    house.rename(house.with_name("on another machine"))
    with pytest.raises(Trouble, match=r"which is not here\. Nothing was started\. If it is a copy, .* cp -aL"):
        housing(copy.databases, Runner())
    assert copy.databases.is_symlink()


def test_a_data_directory_that_was_moved_keeps_its_databases(places: Places, house: Path) -> None:
    moved = Places(places.data.rename(places.data.with_name("moved")))
    assert housing(moved.databases, Runner()) == house
    places.make()  # somebody begins anew where it was
    assert housing(places.databases, Runner()) == places.databases
    assert housing(moved.databases, Runner()) == house


def test_a_copy_that_followed_the_link_stands_for_itself(places: Places, house: Path) -> None:
    whole = Places(shutil.copytree(places.data, places.data.with_name("whole")))
    assert housing(whole.databases, Runner()) == whole.databases
    whole.empty()
    assert (house / "postgres").exists()
