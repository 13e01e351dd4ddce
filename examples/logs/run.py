"""Logs: rsyslog -> a topic -> OpenSearch, and alerts on the error rate."""

import random
import socket
from collections.abc import Iterable
from datetime import UTC, datetime
from pathlib import Path

from examples.stack import Failure, Node, Row, Stack, announce, free_address, main, need, render, request, run

HERE = Path(__file__).parent
INSTALL_RSYSLOG = "apt-get install rsyslog rsyslog-kafka"
# The priorities of the facility `user` (RFC 5424).
PRIORITIES = {"err": 11, "warning": 12, "info": 14}
ERROR_RATES = {"web": 0.02, "search": 0.05, "payments": 0.25}
MESSAGES = {
    "err": ["connection to the database refused", 'timeout in "GET /café"'],
    "warning": ["slow request", "retrying"],
    "info": ["request served", "cache refreshed"],
}
KEYWORD = {"type": "keyword"}
FIELDS = {"logged": {"type": "date"}, "host": KEYWORD, "app": KEYWORD, "level": KEYWORD, "message": {"type": "text"}}


class Logs:
    def __init__(self, stack: Stack) -> None:
        rsyslogd = need("rsyslogd", INSTALL_RSYSLOG, [Path("/usr/sbin")])
        self.syslog, opensearch = free_address(), free_address()
        self.node = Node(stack, {"ottla.sql.allowed.targets": opensearch})
        self.node.cli("topic", "create", "syslog")

        host, port = self.syslog
        text = render(HERE / "rsyslog.conf", directory=stack.directory, host=host, port=port, kafka=self.node.kafka)
        command = [rsyslogd, "-n", "-iNONE", "-f", stack.write("rsyslog.conf", text)]
        try:
            run([*command, "-N1"])
        except Failure as failure:
            raise Failure(f"{failure}If omkafka is missing, install it with: {INSTALL_RSYSLOG}") from None
        stack.start("rsyslog", command, self.syslog)
        self.connection = stack.enter_context(socket.create_connection(self.syslog))

        command = [*stack.java(HERE / "pom.xml"), HERE / "SingleNode.java", "opensearch", str(opensearch.port)]
        self.opensearch = stack.start("opensearch", command, opensearch)
        self.index = f"http://{opensearch}/logs"
        request("PUT", self.index, {"settings": {"number_of_replicas": 0}, "mappings": {"properties": FIELDS}})
        self.node.sql(render(HERE / "logs.sql", opensearch=opensearch))

    def send(self, lines: Iterable[Row]) -> None:
        """Sends lines to rsyslog, as an application does."""
        layout = "<{priority}>1 {logged} {host} {app} - - - {message}\n"
        text = "".join(layout.format(priority=PRIORITIES[line["level"]], **line) for line in lines)
        self.connection.sendall(text.encode())


def random_line(logged: datetime) -> Row:
    app = random.choice(list(ERROR_RATES))
    level = "err" if random.random() < ERROR_RATES[app] else random.choice(["warning", "info", "info"])
    return {
        "logged": logged.isoformat(timespec="milliseconds"),
        "host": f"server-{random.randint(1, 3)}",
        "app": app,
        "level": level,
        "message": random.choice(MESSAGES[level]),
    }


def example(stack: Stack) -> None:
    logs = Logs(stack)
    announce(
        {
            "errors": f"{logs.index}/_search?q=level:err&sort=logged:desc&pretty",
            "alerts": logs.node.hint("SELECT * FROM alerts"),
            "log a line": f"logger --tcp -n {logs.syslog.host} -P {logs.syslog.port} -p err -t mine 'disk full'",
            "console": logs.node.url,
        }
    )
    for _ in stack.ticks(0.1):
        logs.send([random_line(datetime.now(UTC))])


if __name__ == "__main__":
    main(example)
