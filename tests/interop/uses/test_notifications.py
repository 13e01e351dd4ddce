import random
from collections import defaultdict
from datetime import datetime, timedelta

from faults import START, UseTest, await_job, freeze, kill, restart, thaw, window_start

from examples.notifications.run import Notifications, random_event
from examples.stack import wait_for

RECIPIENTS = [f"user-{number}@example.com" for number in range(8)]
# The watermark of an idle topic advances with the clock. It does not get this far during the test.
ROUND = timedelta(hours=1)


class NotificationsTest(UseTest):
    def test_each_digest_is_mailed_once_after_kills_of_the_node_the_mailer_and_the_smtp_server(self):
        self.run_in_stack(self.scenario)

    def scenario(self, stack):
        use = Notifications(stack)
        node, mailer, smtp = use.node, use.mailer, use.smtp
        events = []

        def logged(word):
            return mailer.log.read_text().count(f"] {word}")

        def interrupt_round(number):
            """Returns while a mail is in transit, further digests wait for it, and a window is open."""
            wait_for("the mails of the earlier rounds", lambda: logged("sent") >= len(digests(events)))
            attempts = logged("sending")
            freeze(smtp)
            times = [START + number * ROUND + timedelta(seconds=step / 4) for step in range(120)]
            batch = [random_event(random.choice(RECIPIENTS), time) for time in times]
            events.extend(batch)
            node.produce("activity", batch)
            wait_for("a mail in transit", lambda: logged("sending") > attempts)

        interrupt_round(1)
        kill(node.process)
        thaw(smtp)
        restart(node.process)
        wait_for("the repeated request", lambda: logged("duplicate"))

        interrupt_round(2)
        kill(smtp)
        await_job(node, "digests", "waiting")
        restart(smtp)

        interrupt_round(3)
        kill(mailer)
        thaw(smtp)
        restart(mailer)

        def mails():
            return [(mail["To"], mail["Subject"], mail.get_content().strip()) for mail in use.mails().values()]

        self.assert_becomes("mails", mails, digests(events))
        self.assert_no_dead_letters(node)
        print(f"notifications: {len(events)} events, {len(mails())} equal mails, {logged('duplicate')} duplicates")


class WorkersTest(UseTest):
    def test_each_digest_is_mailed_once_after_an_outage_of_the_smtp_server_and_kills(self):
        self.run_in_stack(self.scenario)

    def scenario(self, stack):
        use = Notifications(stack, has_workers=True)
        node, workers = use.node, use.workers

        def postponed():
            return sum(worker.log.read_text().count("postponed") for worker in workers)

        kill(use.smtp)
        events = [random_event(random.choice(RECIPIENTS), START + timedelta(seconds=step / 4)) for step in range(120)]
        node.produce("activity", events)
        wait_for("a second failure of each mail", lambda: postponed() >= 2 * len(digests(events)))
        wait_for("a back-off", lambda: "follows in" in node.cli("group", "describe", "mailers"))
        kill(workers[0])
        kill(node.process)
        restart(node.process)
        restart(use.smtp)

        def mails():
            return [(mail["To"], mail["Subject"], mail.get_content().strip()) for mail in use.mails().values()]

        self.assert_becomes("mails", mails, digests(events))
        self.assertEqual(node.cli("consume", "dlq.digests", "--exit"), "")
        print(f"workers: {len(mails())} equal mails after {postponed()} failed attempts")


def digests(events):
    groups = defaultdict(list)
    for event in events:
        groups[event["recipient"], window_start(datetime.fromisoformat(event["happened"]), 10)].append(event)
    return [mail(recipient, group) for (recipient, _), group in groups.items()]


def mail(recipient, events):
    comments = [f"{event['actor']}: {event['text']}" for event in events if event["kind"] == "comment"]
    people = {event["actor"] for event in events}
    subject = f"Likes: {len(events) - len(comments)}, comments: {len(comments)}, people: {len(people)}"
    return recipient, subject, comments[-1] if comments else "No comments."
