"""The formatting and lint check for CSS, JavaScript and templates."""

import pytest

from tests.conventions.frontend import check_files, list_checked_files, read_exempt_files


def test_exempt_files_exist_and_other_files_are_checked():
    assert [path for path in read_exempt_files() if not path.exists()] == []
    assert {path.suffix for path in list_checked_files()} == {".css", ".js", ".html"}


@pytest.mark.parametrize(
    ("name", "unformatted", "faulty"),
    [
        ("new.css", "a{color:red}", "a { colour: red; }"),
        ("new.js", "document.title='a'", "documnet.title = 'a';"),
        ("new.html", "<div>\n<p>Text</p>\n</div>", "<div><p>Text</p>"),
    ],
)
def test_fix_repairs_formatting_and_still_reports_faults(tmp_path, name, unformatted, faulty):
    path = tmp_path / name
    path.write_text(unformatted)
    assert not check_files([path])
    assert check_files([path], fix=True)
    assert check_files([path])

    path.write_text(faulty)
    assert not check_files([path], fix=True)
