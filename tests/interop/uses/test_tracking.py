import json
import random
from collections import defaultdict
from datetime import UTC, datetime

from browser import Browser, Tab
from faults import UseTest, kill, restart, window_start

from examples.stack import wait_for
from examples.tracking.run import Tracking

PAGES = ["/", "/tea", "/café", "/checkout"]
UNSENT = "Number(document.querySelector('output').value)"
ROWS = "return [...document.querySelector('tbody').rows].map((row) => [...row.cells].map((cell) => cell.textContent))"
# The broker writes the record each time, and the page sees a failure.
LOSE_RESPONSES = """
    window.realFetch = fetch;
    window.fetch = async (...request) => { await realFetch(...request); throw new Error('lost'); };
"""


class TrackingTest(UseTest):
    def test_the_open_report_has_all_clicks_after_a_kill_of_the_node(self):
        self.run_in_stack(self.scenario)

    def scenario(self, stack):
        tracking, browser = Tracking(stack), Browser(stack)
        node = tracking.node
        report = Tab(browser, f"{tracking.site}/report.html")
        shops = [Tab(browser, tracking.site) for _ in range(2)]
        visitors = [shop.wait_for("sessionStorage.visitor") for shop in shops]
        clicks = []

        def browse():
            for shop, visitor in zip(shops, visitors, strict=True):
                page = random.choice(PAGES)
                shop.click(f"button[value='{page}']")
                clicks.append((visitor, page))

        wait_for("the first window", lambda: browse() or report.run(ROWS))
        shops[0].run(LOSE_RESPONSES)
        browse()
        wait_for("a repeated view", lambda: len(received(node)) > len(clicks))
        kill(node.process)
        browse()
        browse()
        shops[0].run("window.fetch = realFetch")
        shops[1].wait_for(f"{UNSENT} >= 2")
        restart(node.process)
        browse()
        for shop in shops:
            shop.wait_for(f"{UNSENT} === 0")

        records = received(node)
        views = {view["id"]: (view["visitor"], view["page"]) for _, view in records}
        self.assertCountEqual(views.values(), clicks)
        self.assert_becomes("rows of the report", lambda: map(tuple, report.run(ROWS)), traffic(records))
        self.assert_no_dead_letters(node)
        print(f"tracking: {len(clicks)} clicks, {len(records)} records, {len(report.run(ROWS))} equal rows")


def received(node):
    """The records with their timestamps."""
    lines = node.cli("consume", "views", "-o", "beginning", "-e", "-f", "%T %v\n").splitlines()
    records = (line.split(" ", 1) for line in lines)
    return [(datetime.fromtimestamp(int(millis) / 1000, UTC), json.loads(value)) for millis, value in records]


def traffic(records):
    groups = defaultdict(dict)
    earliest = {view["id"]: (time, view) for time, view in sorted(records, key=lambda record: record[0], reverse=True)}
    for time, view in earliest.values():
        groups[f"{window_start(time, 5):%F %T}", view["page"]][view["id"]] = view["visitor"]
    return [(*group, str(len(views)), str(len(set(views.values())))) for group, views in groups.items()]
