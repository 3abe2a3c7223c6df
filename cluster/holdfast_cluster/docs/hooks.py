"""MkDocs hooks. Each page has the same path in the site as in the repository, so relative links work in both."""

import os
import posixpath
import re
from pathlib import Path

from mkdocs.structure.files import File, Files

from holdfast_cluster.docs.pages import INDEX, indent_lists, navigation, replace_links
from holdfast_cluster.paths import REPOSITORY

IMAGES = (".png", ".svg")


def on_config(config):
    config.nav = navigation((REPOSITORY / INDEX).read_text())


def on_files(files, config):
    """Replaces the files of `docs_dir` with the README and everything that can be reached from it."""
    site = Files([file for file in files if file.src_dir != config.docs_dir])
    site.append(File.generated(config, "site.css", abs_src_path=str(Path(__file__).with_name("site.css"))))
    pending = [REPOSITORY / "README.md", REPOSITORY / INDEX]
    while pending:
        path = pending.pop()
        if site_path(path) not in site.src_uris:
            site.append(File.generated(config, site_path(path), content=content(path, pending)))
    return site


def on_page_content(html, **_):
    """Removes the backslash that a pipe needs in a table. Python-Markdown keeps it in code spans."""
    return re.sub(r"<td\b.*</td>", lambda cell: cell[0].replace("\\|", "|"), html)


def site_path(path):
    """A folder becomes a page that lists its files. A source file ends in .txt, so that browsers display it."""
    name = path.relative_to(REPOSITORY).as_posix()
    if path.is_dir():
        return f"{name}/files.md"
    return name if path.suffix in (".md", *IMAGES) else f"{name}.txt"


def content(path, pending):
    """The contents of `path` in the site. Adds the targets of its links to `pending`."""
    if path.suffix in IMAGES:
        return path.read_bytes()
    if path.is_file() and path.suffix != ".md":
        # The byte order mark tells browsers the encoding.
        return "\ufeff".encode() + path.read_bytes()
    folder, text = (path, listing(path)) if path.is_dir() else (path.parent, path.read_text())

    def follow(link):
        target = Path(os.path.normpath(folder / link))
        if not target.exists() or not target.is_relative_to(REPOSITORY):
            # MkDocs reports the broken link.
            return link
        pending.append(target)
        return posixpath.relpath(REPOSITORY / site_path(target), folder)

    return indent_lists(replace_links(text, follow))


def listing(folder):
    names = sorted(path.relative_to(folder) for path in folder.rglob("*") if path.is_file() and path.suffix != ".pyc")
    links = "".join(f"- [`{name}`]({name})\n" for name in names)
    return f"---\nsearch: {{exclude: true}}\n---\n\n# {folder.relative_to(REPOSITORY)}\n\n{links}"
