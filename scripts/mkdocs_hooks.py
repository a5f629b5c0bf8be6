"""MkDocs hooks for `make docs`."""

import logging
import re
import textwrap
from html.parser import HTMLParser
from itertools import zip_longest
from pathlib import Path
from urllib.parse import unquote, urlsplit

from markdown import Extension
from markdown_it import MarkdownIt

NESTED_FENCE = re.compile(r"^( {2,4})```\w*\n(.*?)^\1```$", re.M | re.S)
TABLE_ROW = re.compile(r"^\| .* \|$", re.M)
CODE_SPAN = re.compile(r"(`[^`]+`)")
TAG = re.compile(r"<(/?(?:[ou]l|li|pre|code|em|strong|h\d|tr|td|blockquote))\b")
SECTIONS = ["Tutorials", "Guides", "Concepts", "Reference", "Internals"]

log = logging.getLogger("mkdocs")


class NoHTMLBlocks(Extension):
    """Turn off the parser of HTML blocks. The manual has none, and it drops the text after `</dev/null`."""

    def extendMarkdown(self, md):
        md.preprocessors.deregister("html_block")


def on_config(config, **_):
    config["markdown_extensions"].append(NoHTMLBlocks())


def on_nav(nav, **_):
    """Put the sections in reading order, after the index."""
    nav.items.sort(key=lambda item: SECTIONS.index(item.title) if item.is_section else -1)
    return nav


def indent_fence(fence):
    """Rewrite a fenced block in a list item as an indented block, the only kind allowed there."""
    return "\n" + textwrap.indent(textwrap.dedent(fence[2]), " " * 8) + "\n"


def adapt_table_row(row):
    """Unescape pipes in code, as GitHub does, and escape free-standing asterisks outside it."""
    parts = CODE_SPAN.split(row[0])
    parts[::2] = [re.sub(r"(?<= )\*(?=[ \"])", r"\\*", text) for text in parts[::2]]
    parts[1::2] = [code.replace(r"\|", "|") for code in parts[1::2]]
    return "".join(parts)


def on_page_markdown(markdown, **_):
    """Translate GitHub's Markdown, in which the manual is written, for Python-Markdown."""
    return TABLE_ROW.sub(adapt_table_row, NESTED_FENCE.sub(indent_fence, markdown))


def on_page_content(html, page, **_):
    """Fail the strict build if the page has another structure on the site than on GitHub."""
    source = Path(page.file.abs_src_path).read_text(encoding="utf-8")
    github = MarkdownIt("commonmark").enable("table").render(source)
    for want, got in zip_longest(TAG.finditer(github), TAG.finditer(html)):
        if not want or not got or want[1] != got[1]:
            near = (got or want).string[max((got or want).start() - 80, 0) :][:160]
            log.warning("%s renders differently on GitHub, near %r", page.file.src_uri, near)
            break
    return html


class BuiltPage(HTMLParser):
    """The anchors of an HTML file, and the URLs of its links, images, styles and scripts."""

    def __init__(self, path):
        super().__init__()
        self.anchors, self.urls = set(), set()
        self.feed(path.read_text(encoding="utf-8"))

    def handle_starttag(self, tag, attrs):
        for name, value in attrs:
            if name == "id":
                self.anchors.add(value)
            elif name in ("href", "src") and value:
                self.urls.add(value)


def on_post_build(config, **_):
    """Fail the strict build if a link within the site does not resolve.

    MkDocs validates the links in Markdown, but not those in raw HTML or in the theme.
    """
    site = Path(config["site_dir"]).resolve()
    pages = {path: BuiltPage(path) for path in sorted(site.rglob("*.html"))}
    for path, page in pages.items():
        for url in sorted(page.urls):
            if problem := link_problem(site, pages, path, urlsplit(url)):
                log.warning("%s links to %s, which %s", path.relative_to(site), url, problem)


def link_problem(site, pages, source, url):
    """Return what is wrong with a link on the page at source, or None. Other sites are not contacted."""
    if url.scheme or url.netloc:
        return None
    base = site if url.path.startswith("/") else source.parent
    target = (base / unquote(url.path).lstrip("/")).resolve() if url.path else source
    if not target.is_relative_to(site):
        return "is outside docs/; put the facts on the page, or name the file by its path without a link"
    if target.is_dir():
        target /= "index.html"
    if not target.is_file():
        return "does not exist"
    if url.fragment and target in pages and unquote(url.fragment) not in pages[target].anchors:
        return "matches no heading"
    return None
