import itertools
from collections import defaultdict
from datetime import datetime, timedelta
from urllib.error import HTTPError

from faults import START, UseTest, await_job, await_progress, kill, repeating, restart, window_start

from examples.logs.run import Logs, random_line
from examples.stack import request

# The watermark of an idle topic advances with the clock. It does not get this far during the test.
ROUND = timedelta(hours=1)
# Text that needs escapes in JSON, or that looks like a part of a bulk request.
ODD_MESSAGES = ['{"delete": {"_id": "1"}}', "C:\\temp\\new\tfile", "日本語 🎉", "it's 100% </b>"]


class LogsTest(UseTest):
    def test_each_line_is_indexed_once_and_alerts_are_exact_after_kills_of_the_node_and_opensearch(self):
        self.run_in_stack(self.scenario)

    def scenario(self, stack):
        logs, lines, rounds = Logs(stack), [], itertools.count()
        node = logs.node

        def send_round():
            start = START + next(rounds) * ROUND
            batch = [random_line(start + timedelta(seconds=step * 1.25)) for step in range(16)]
            for line, message in zip(batch, ODD_MESSAGES, strict=False):
                line["message"] = message
            logs.send(batch)
            lines.extend(batch)

        def indexed():
            try:
                request("POST", f"{logs.index}/_refresh")
                return request("GET", f"{logs.index}/_count")["count"]
            except HTTPError as error:
                # OpenSearch listens before it has recovered the index.
                if error.code in (404, 503):
                    return 0
                raise

        with repeating(send_round):
            await_progress("documents", indexed)
            kill(node.process)
            await_progress("lines during the outage", lambda: len(lines) // 200)
            restart(node.process)
            await_job(node, "search", "running")
            await_progress("documents after the node's restart", indexed)
            kill(logs.opensearch)
            await_job(node, "search", "waiting")
            restart(logs.opensearch)
            await_job(node, "search", "running")

        def documents():
            request("PUT", f"{logs.index}/_settings", {"max_result_window": 2 * len(lines)})
            request("POST", f"{logs.index}/_refresh")
            hits = request("GET", f"{logs.index}/_search?size={2 * len(lines)}")["hits"]["hits"]
            return [typed(hit["_source"]) for hit in hits]

        def alerts():
            rows = node.sql("SELECT * FROM alerts")
            return [(row["window_start"][:19], row["app"], row["errors"], row["total"]) for row in rows]

        self.assert_becomes("documents", documents, map(typed, lines))
        self.assert_becomes("alerts", alerts, expected_alerts(lines))
        self.assert_no_dead_letters(node)
        print(f"logs: {len(lines)} equal documents, {len(alerts())} equal alerts")


def typed(line):
    return frozenset((line | {"logged": datetime.fromisoformat(line["logged"])}).items())


def expected_alerts(lines):
    groups = defaultdict(list)
    for line in lines:
        groups[f"{window_start(datetime.fromisoformat(line['logged']), 10):%F %T}", line["app"]].append(line["level"])
    rows = [(*group, levels.count("err"), len(levels)) for group, levels in groups.items()]
    return [(start, app, errors, total) for start, app, errors, total in rows if errors / total > 0.2]
