"""Chromium, driven by the WebDriver protocol."""

from examples.stack import free_address, need, request, wait_for
from examples.tracking.run import headless_chromium


class Browser:
    def __init__(self, stack):
        address = free_address()
        driver = need("chromedriver", "apt-get install chromium-driver")
        stack.start("chromedriver", [driver, f"--port={address.port}"], address)
        binary, *arguments = headless_chromium(stack.directory / "profile")
        options = {"goog:chromeOptions": {"binary": binary, "args": arguments}}
        session = request("POST", f"http://{address}/session", {"capabilities": {"alwaysMatch": options}})
        self.session = f"http://{address}/session/{session['value']['sessionId']}"
        stack.callback(request, "DELETE", self.session)

    def post(self, command, **parameters):
        return request("POST", f"{self.session}/{command}", parameters)["value"]


class Tab:
    def __init__(self, browser, url):
        self.browser = browser
        self.handle = browser.post("window/new")["handle"]
        self.post("url", url=url)

    def post(self, command, **parameters):
        self.browser.post("window", handle=self.handle)
        return self.browser.post(command, **parameters)

    def run(self, script):
        return self.post("execute/sync", script=script, args=[])

    def wait_for(self, expression):
        return wait_for(expression, lambda: self.run(f"return {expression}"))

    def click(self, selector):
        [element] = self.post("element", using="css selector", value=selector).values()
        self.post(f"element/{element}/click")
