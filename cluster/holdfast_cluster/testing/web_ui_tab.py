"""A browser tab with the web UI of the admin port, for tests."""

import re

import pytest

from holdfast_cluster.browser import SECONDS, address, expect, new_tab
from holdfast_cluster.errors import ClusterError
from holdfast_cluster.keys import admin_token
from holdfast_cluster.waiting import wait_until

# Notes the web UI's timer, so that a test can make the web UI poll at once.
NOTE_TIMER = """{
    const real = setInterval;
    window.setInterval = (poll, milliseconds) => {
        window.timer = { poll, milliseconds };
        return real(poll, milliseconds);
    };
}"""


class Tab:
    """A browser tab. It collects the requests of the web UI, and everything that the web UI does wrong."""

    def __init__(self, browser):
        self.page = new_tab(browser, timezone_id="UTC")
        self.page.add_init_script(NOTE_TIMER)
        self.node, self.problems, self.requests = None, [], []
        self.page.on("pageerror", lambda error: self.problems.append(error.stack))
        self.page.on("dialog", lambda dialog: self.problems.append(f"a script has opened {dialog.message}"))
        self.page.on("console", self.note_message)
        self.page.on("request", self.note_request)

    def note_message(self, message):
        # Chromium logs each failed request. The web UI shows those of the API itself. Chromium also asks for the icon
        # whenever the address changes, even if the node is dead.
        url = message.location["url"]
        is_expected = "/api/v1/" in url or (url.endswith("/icon.svg") and "net::ERR_CONNECTION" in message.text)
        if not (message.text.startswith("Failed to load resource") and is_expected):
            self.problems.append(message.text)

    def note_request(self, request):
        self.requests.append(request)
        if not request.url.startswith(f"http://{self.node.admin}/"):
            self.problems.append(f"a request to {request.url}")

    def open(self, node, view=""):
        if node is not self.node:
            self.page.goto("about:blank")
        self.node = node
        return self.page.goto(address(node, view))

    def poll(self):
        self.page.evaluate("timer.poll()")

    def sees(self, selector, *texts):
        """Lets the web UI poll until one element that matches `selector` contains all `texts`. Returns the element."""
        found = self.page.locator(selector).filter(visible=True)
        for text in texts:
            found = found.filter(has_text=re.compile(re.escape(text)) if isinstance(text, str) else text)

        def is_there():
            try:
                expect(found.first).to_be_visible(timeout=200)
            except AssertionError:
                self.poll()
                return False
            return True

        try:
            wait_until(is_there, SECONDS, f"{selector} with {texts}")
        except ClusterError as error:
            pytest.fail(f"{error}; the web UI says:\n{self.page.inner_text('body')[:3000]}")
        return found.first

    def press(self, name, within="main"):
        self.page.locator(within).get_by_role("button", name=name, exact=True).click()

    def choose(self, name):
        """Chooses an action in the view's menu."""
        self.page.locator(".menu summary").first.click()
        self.press(name)

    def answer(self, confirm, **fields):
        """Fills in the open question and confirms it. It gets the admin token if it asks for one."""
        form = self.page.locator("dialog form")
        form.wait_for()
        if form.locator("[name=token]").count():
            fields.setdefault("token", admin_token(self.node.cluster))
        for name, value in fields.items():
            form.locator(f"[name={name}]").fill(value)
        self.press(confirm, "dialog")

    def find(self, way, text):
        self.press(way)
        self.page.get_by_label(way, exact=True).fill(text)
        self.press("Find")

    def shows_offsets(self, offsets):
        expect(self.page.locator(".messages tbody td:first-child")).to_have_text([str(n) for n in offsets])
