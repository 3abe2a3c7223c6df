"""Debian's Chromium, driven by Playwright. Playwright's own browsers are never downloaded."""

from __future__ import annotations

import shutil
from collections.abc import Generator
from contextlib import contextmanager
from typing import TYPE_CHECKING, Any

from holdfast_cluster.errors import ClusterError
from holdfast_cluster.nodes import Node

if TYPE_CHECKING:
    from playwright.sync_api import Browser, Page, ViewportSize


SIZES: dict[str, ViewportSize] = {"wide": {"width": 1366, "height": 860}, "narrow": {"width": 390, "height": 844}}
SECONDS = 60


@contextmanager
def chromium() -> Generator[Browser]:
    from playwright.sync_api import sync_playwright

    # The headless shell is the same browser without its own user interface, and starts in less than half the time.
    program = shutil.which("chromium-headless-shell") or shutil.which("chromium")
    if program is None:
        raise ClusterError("Chromium is not on PATH; as root, run: apt-get install chromium-headless-shell")
    with sync_playwright() as playwright:
        browser = playwright.chromium.launch(executable_path=program, args=["--disable-gpu"])
        try:
            yield browser
        finally:
            browser.close()


def expect(*arguments: Any) -> Any:
    """Playwright's `expect`. The fast tier imports this module, but does not install Playwright."""
    from playwright import sync_api

    sync_api.expect.set_options(timeout=SECONDS * 1000)
    return sync_api.expect(*arguments)


def new_tab(browser: Browser, size: str = "wide", **options: Any) -> Page:
    """A tab that shares nothing with other tabs. `options` are those of Playwright's `new_context`."""
    tab = browser.new_page(viewport=SIZES[size], locale="en-US", **options)
    tab.set_default_timeout(SECONDS * 1000)
    return tab


def address(node: Node, view: str = "") -> str:
    """Address of a view of the web UI, such as "topic?name=orders"."""
    return f"http://{node.admin}/#/{view}"
