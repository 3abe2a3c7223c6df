"""Debian's Chromium, driven by Playwright. Playwright's own browsers are never downloaded."""

import shutil
from contextlib import contextmanager

from holdfast_cluster.errors import ClusterError

SIZES = {"wide": {"width": 1366, "height": 860}, "narrow": {"width": 390, "height": 844}}
SECONDS = 60


@contextmanager
def chromium():
    from playwright.sync_api import sync_playwright

    program = shutil.which("chromium")
    if program is None:
        raise ClusterError("chromium is not on PATH; as root, run: apt-get install chromium")
    with sync_playwright() as playwright:
        browser = playwright.chromium.launch(executable_path=program, args=["--disable-gpu"])
        try:
            yield browser
        finally:
            browser.close()


def expect(*arguments):
    """Playwright's `expect`. The fast tier imports this module, but does not install Playwright."""
    from playwright import sync_api

    sync_api.expect.set_options(timeout=SECONDS * 1000)
    return sync_api.expect(*arguments)


def new_tab(browser, size="wide", **options):
    """A tab that shares nothing with other tabs. `options` are those of Playwright's `new_context`."""
    tab = browser.new_page(viewport=SIZES[size], locale="en-US", **options)
    tab.set_default_timeout(SECONDS * 1000)
    return tab


def address(node, view=""):
    """Address of a view of the page, such as "topic?name=orders"."""
    return f"http://{node.admin}/#/{view}"
