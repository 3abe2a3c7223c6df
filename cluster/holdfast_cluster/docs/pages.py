"""Reads the Markdown of the repository, which is written for GitHub, and adapts it to MkDocs."""

import posixpath
import re

from holdfast_cluster.paths import REPOSITORY

INDEX = "Sources/Handbook/README.md"
PAGE_LINK = re.compile(r"\[([^\]]+)\]\(([^):#]+\.md)\)")


def page_links(text, page):
    """{path in the repository: title} of the links to whole pages in `text`, which is a part of `page`."""
    found = {}
    for title, link in PAGE_LINK.findall(text):
        title = " ".join(title.replace("`", "").split())
        path = posixpath.normpath(posixpath.join(posixpath.dirname(page), link))
        found.setdefault(path, title.capitalize() if title.islower() else title)
    return found


def navigation(index):
    """The `nav` of MkDocs. Each `##` heading of the handbook's index is a section with the pages that it links to."""
    introduction, *sections = re.split(r"^## ", index, flags=re.MULTILINE)
    listed = {"README.md", INDEX}

    def entries(text):
        links = {path: title for path, title in page_links(text, INDEX).items() if path not in listed}
        listed.update(links)
        return [{title: with_subpages(path)} for path, title in links.items()]

    tabs = [{section.partition("\n")[0]: pages} for section in sections if (pages := entries(section))]
    return [{"Home": [{"Holdfast": "README.md"}, {"Handbook": INDEX}, *entries(introduction)]}, *tabs]


def with_subpages(page):
    """The entry of a page NAME.md. It includes the pages in the folder NAME, if there is one."""
    folder = page.removesuffix(".md") + "/"
    if not (REPOSITORY / folder).is_dir():
        return page
    links = page_links((REPOSITORY / page).read_text(), page)
    return [{"Overview": page}, *({title: path} for path, title in links.items() if path.startswith(folder))]


def replace_links(text, replacement):
    """Replaces the path of each relative link outside code with `replacement(path)`."""
    pattern = r"(?ms)^ *```.*?^ *```|`[^`]*`|\]\(([^):#\s]+)(?=[)#])"
    return re.sub(pattern, lambda match: f"]({replacement(match[1])}" if match[1] else match[0], text)


def indent_lists(text):
    """Adapts lists to Python-Markdown, which needs four spaces for each level, and an empty line before a list."""
    lines = []
    # Column at which the text of each open list item begins.
    columns = []
    in_code = follows_item = False
    for line in text.splitlines():
        if not line.strip():
            lines.append("")
            follows_item = False
            continue
        if not in_code:
            columns = [column for column in columns if line.startswith(" " * column)]
        item = None if in_code else re.match(r" *([-*]|\d+\.) +", line)
        # A line of a paragraph may begin with a number.
        if item and not follows_item and item[1] not in ("-", "*", "1.") and lines and lines[-1][:1].strip():
            item = None
        if item and not follows_item:
            lines.append("")
        lines.append("    " * len(columns) + line[max(columns, default=0) :])
        if item:
            columns.append(item.end())
            follows_item = True
        in_code ^= line.lstrip().startswith("```")
    return "\n".join(lines) + "\n"
