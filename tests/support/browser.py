"""A headless Chromium that is driven through WebDriver."""

import base64
import os
import shutil
import signal
import subprocess

from cluster import free_port, request, wait_for


def find_program(*names):
    for name in names:
        if path := shutil.which(name):
            return path
    raise RuntimeError(f"{names[0]} is not on PATH; run `make deps`")


class Browser:
    """One tab of a headless Chromium. Elements are given as CSS selectors."""

    def __init__(self, directory):
        self.directory, self.port, self.session = directory, free_port(), "/session"
        self.driver = subprocess.Popen([find_program("chromedriver"), f"--port={self.port}"], start_new_session=True,
                                       stdout=subprocess.DEVNULL, env={**os.environ, "TMPDIR": str(directory)})

    def open(self, url):
        flags = ["--headless", "--disable-gpu", "--disable-quic", "--no-first-run", "--disable-background-networking",
                 "--disable-component-update", "--disable-sync", "--disable-dev-shm-usage", "--no-proxy-server",
                 f"--user-data-dir={self.directory / 'chromium'}"]
        if os.geteuid() == 0:
            flags.append("--no-sandbox")  # Chromium's sandbox refuses to run as root.
        options = {"binary": find_program("chromium", "chromium-browser"), "args": flags}
        wait_for("chromedriver", lambda: request(self.port, "GET", "/status")[0] == 200)
        capabilities = {"goog:chromeOptions": options, "acceptInsecureCerts": True, "goog:loggingPrefs": {"browser": "SEVERE"}}
        self.session += "/" + self.command("", {"capabilities": {"alwaysMatch": capabilities}})["sessionId"]
        self.command("/url", {"url": url})

    def close(self):
        request(self.port, "DELETE", self.session)
        os.killpg(self.driver.pid, signal.SIGKILL)
        self.driver.wait()

    def command(self, path, body=None):
        status, reply = request(self.port, "GET" if body is None else "POST", self.session + path, body)
        if status != 200:
            raise RuntimeError(f"WebDriver command {path} failed: {reply}")
        return reply["value"]

    def emulate(self, width, height, scheme="light", scale=1):
        """Sets the size of the screen in CSS pixels, and the preferred colour scheme."""
        self.command("/goog/cdp/execute", {"cmd": "Emulation.setDeviceMetricsOverride", "params": {
            "width": width, "height": height, "deviceScaleFactor": scale, "mobile": True}})
        self.command("/goog/cdp/execute", {"cmd": "Emulation.setEmulatedMedia", "params": {
            "features": [{"name": "prefers-color-scheme", "value": scheme}]}})

    def screenshot(self):
        """Returns the visible part of the page as PNG."""
        return base64.b64decode(self.command("/screenshot"))

    def run(self, script, *arguments):
        return self.command("/execute/sync", {"script": script, "args": arguments})

    def text(self, selector):
        return self.run("return document.querySelector(arguments[0]).textContent", selector)

    def expect(self, selector, *texts):
        """Waits until the element shows one of `texts`, and returns that text."""
        return wait_for(f"{selector} to show {texts}", lambda: (shown := self.text(selector)) in texts and shown)

    def fill(self, selector, value):
        self.run("""const input = document.querySelector(arguments[0]);
                    input.value = arguments[1];
                    input.dispatchEvent(new Event("input"));""", selector, str(value))

    def submit(self, form, value):
        """Enters `value` and presses the form's button. Also works if a deadline has just hidden the form."""
        self.fill(f"{form} input", value)
        self.run("document.querySelector(arguments[0]).click()", f"{form} button")
