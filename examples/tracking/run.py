"""Activity tracking: a page in Chromium -> POST /topics/views -> a window job -> a live report."""

import contextlib
import os
import threading
import urllib.request
from http.client import IncompleteRead
from http.server import SimpleHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

from examples.stack import HTTP, Node, Stack, announce, free_address, main, need

HERE = Path(__file__).parent
REPORT = "SELECT DATE_FORMAT(window_start, 'yyyy-MM-dd HH:mm:ss') AS start, page, views, visitors FROM traffic"


class Tracking:
    def __init__(self, stack: Stack) -> None:
        address = free_address()
        self.site = f"http://{address}"
        self.node = Node(stack, {"ottla.http.ingest.origins": self.site})
        self.node.cli("topic", "create", "views", "--partitions=3")
        self.node.sql((HERE / "tracking.sql").read_text())

        server = stack.enter_context(ThreadingHTTPServer(address, site(self.node)))
        threading.Thread(target=server.serve_forever, daemon=True).start()
        stack.callback(server.shutdown)


def site(node: Node) -> type[SimpleHTTPRequestHandler]:
    """Serves the pages. Views do not pass through it: the browser posts them to the node."""

    class Site(SimpleHTTPRequestHandler):
        def do_GET(self) -> None:
            if self.path == "/ingest-url":
                self.respond("text/plain")
                self.wfile.write(f"{node.url}/topics/views?key=visitor".encode())
            elif self.path == "/traffic":
                self.follow_report()
            else:
                self.directory = str(HERE / "site")
                super().do_GET()

        def follow_report(self) -> None:
            """Relays the query as server-sent events. The browser reconnects when they end."""
            self.respond("text/event-stream")
            query = urllib.request.Request(f"{node.url}/sql?follow", REPORT.encode(), {"Ottla-Console": "1"})
            with contextlib.suppress(OSError, IncompleteRead):
                self.wfile.write(b"retry: 500\n\n")
                with HTTP.open(query) as events:
                    for line in events:
                        self.wfile.write(b"data: " + line + b"\n")

        def respond(self, content_type: str) -> None:
            self.send_response(200)
            self.send_header("Content-Type", content_type)
            self.end_headers()

        def log_message(self, format: str, *args: object) -> None:
            pass

    return Site


def headless_chromium(profile: Path) -> list[str]:
    quiet = ["--no-first-run", "--disable-background-networking", "--disable-component-update", "--disable-sync"]
    # The sandbox does not start as root.
    sandbox = ["--no-sandbox"] if os.geteuid() == 0 else []
    chromium = need("chromium", "apt-get install chromium")
    return [chromium, "--headless", "--disable-gpu", "--disable-quic", f"--user-data-dir={profile}", *quiet, *sandbox]


def example(stack: Stack) -> None:
    chromium = headless_chromium(stack.directory / "profile")
    tracking = Tracking(stack)
    stack.start("chromium", [*chromium, f"{tracking.site}/?robot"])
    announce({"shop": tracking.site, "report": f"{tracking.site}/report.html", "console": tracking.node.url})
    for _ in stack.ticks(1):
        pass


if __name__ == "__main__":
    main(example)
