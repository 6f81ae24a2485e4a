"""An uncaught script error or a CSP violation fails a browser test, however the test opened its page."""

import os
import re
import subprocess
import sys

from tests.visual.conftest import ROOT

SAMPLE_TESTS = '''
import pytest
from tests.chromium import shared_browser

THROW = "<script>throw new Error('Broken')</script>"
INLINE_STYLE = """data:text/html,<meta http-equiv=content-security-policy content="style-src 'self'"><p style=top:0>"""

@pytest.fixture(scope="module")
def browser():
    with shared_browser() as browser:
        yield browser

def test_rejection():
    with shared_browser() as browser:
        browser.new_page().evaluate("() => { Promise.reject(new Error('Broken')); }")

def test_page(browser):
    browser.new_page().set_content(THROW)

def test_context(browser):
    with browser.new_context() as context:
        context.new_page().set_content(THROW)

def test_popup(browser):
    page = browser.new_page()
    with page.expect_popup() as popup:
        page.evaluate("() => { open(); }")
    popup.value.set_content(THROW)

def test_inline_style(browser):
    with browser.new_page() as page:
        page.goto(INLINE_STYLE)

def test_without_scripts(browser):
    with browser.new_page(java_script_enabled=False) as page:
        page.goto(INLINE_STYLE)

def test_handled_rejection(browser):
    browser.new_page().set_content("<script>Promise.reject(new Error('Handled')).catch(() => {})</script>")

def test_teardown(browser, request):
    request.addfinalizer(lambda: browser.new_page().set_content(THROW))
'''


def test_script_error_fails_only_the_test_that_caused_it(tmp_path, pytestconfig):
    assert pytestconfig.pluginmanager.has_plugin("tests.script_errors")
    (tmp_path / "test_sample.py").write_text(SAMPLE_TESTS)
    output = subprocess.run(
        [sys.executable, "-m", "pytest", "-p", "tests.script_errors", "--tb=line"],
        cwd=tmp_path,
        env={**os.environ, "PYTHONPATH": str(ROOT), "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1", "COLUMNS": "200"},
        capture_output=True,
        text=True,
        check=False,
    ).stdout
    failures = re.findall(r"::test_(\w+) - Failed: Script errors", output)
    assert failures == ["rejection", "page", "context", "popup", "inline_style", "without_scripts", "teardown"], output
    assert "6 failed, 2 passed, 1 error" in output


def test_only_the_shared_browser_starts_playwright():
    launcher_re = re.compile(r"\ba?sync_playwright\b|\.browser_type\b")
    launchers = {path for path in (ROOT / "tests").rglob("*.py") if launcher_re.search(path.read_text())}
    # The benchmark's browser opens no page of the portal, only an application whose scripts are meant to throw.
    benchmark = ROOT / "tests" / "benchmarks" / "faulty_releases" / "spa" / "browser.py"
    assert launchers - {ROOT / __file__, benchmark} == {ROOT / "tests" / "chromium.py"}
