"""MkDocs hooks that add the Markdown files outside docs/ to the site.

Links are written relative to the repository, so that they work on GitHub, and are rewritten here for the site. A link
to a file that is not part of the site is left unchanged and fails the strict build.
"""

import posixpath
import re
from pathlib import Path

from mkdocs.config.defaults import MkDocsConfig
from mkdocs.structure.files import File, Files
from mkdocs.structure.pages import Page

ROOT = Path(__file__).resolve().parents[1]
LINK_PATH_RE = re.compile(r"(?<=\]\()[\w./-]+(?=[#)])")


def find_provider_pages() -> dict[str, str]:
    """Map the repository path of each adapter's README to its path in the site."""
    readmes = sorted(ROOT.glob("rollback_portal/adapters/*/README.md"))
    return {readme.relative_to(ROOT).as_posix(): f"providers/{readme.parent.name}.md" for readme in readmes}


PROVIDER_PAGES = find_provider_pages()
ROOT_PAGES = ("CHANGELOG.md", "CONTRIBUTING.md", "SECURITY.md", "STYLE.md")
SITE_PATHS = {name: name.lower() for name in ROOT_PAGES} | PROVIDER_PAGES
SOURCE_PATHS = {site_path: source_path for source_path, site_path in SITE_PATHS.items()}


def on_config(config: MkDocsConfig) -> None:
    """Fill the Providers section of the navigation."""
    (section,) = (section for section in config.nav if "Providers" in section)
    section["Providers"] = list(PROVIDER_PAGES.values())


def on_files(files: Files, config: MkDocsConfig) -> None:
    """Add the files outside docs/."""
    for source_path, site_path in SITE_PATHS.items():
        files.append(File.generated(config, site_path, abs_src_path=str(ROOT / source_path)))


def on_page_markdown(markdown: str, page: Page, config: MkDocsConfig, files: Files) -> str:
    """Rewrite the page's relative links from repository paths to site paths."""
    page_path = page.file.src_uri
    source_dir = posixpath.dirname(SOURCE_PATHS.get(page_path, f"docs/{page_path}"))

    def rewrite_link(match: re.Match[str]) -> str:
        target = posixpath.normpath(posixpath.join(source_dir, match[0]))
        site_path = target.removeprefix("docs/") if target.startswith("docs/") else SITE_PATHS.get(target)
        return posixpath.relpath(site_path, posixpath.dirname(page_path) or ".") if site_path else match[0]

    return LINK_PATH_RE.sub(rewrite_link, markdown)
