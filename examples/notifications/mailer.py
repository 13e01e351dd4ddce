"""mailer.py HTTP_PORT SMTP_PORT DATABASE: sends a mail for each digest that is posted, once per Idempotency-Key.

SMTP has no transactions. If this service or the SMTP server crashes after a mail is accepted and before its key is
stored, the mail is sent again, with the same Message-ID.
"""

import hashlib
import json
import smtplib
import sqlite3
import sys
from email.message import EmailMessage
from email.utils import formatdate
from http import HTTPStatus
from http.server import BaseHTTPRequestHandler, HTTPServer
from typing import TypedDict

HOST = "127.0.0.1"


class Digest(TypedDict):
    recipient: str
    likes: int
    comments: int
    people: int
    last_comment: str | None


def compose(key: str, digest: Digest) -> EmailMessage:
    mail = EmailMessage()
    mail["From"] = "notifications@example.com"
    mail["To"] = digest["recipient"]
    mail["Subject"] = f"Likes: {digest['likes']}, comments: {digest['comments']}, people: {digest['people']}"
    mail["Date"] = formatdate()
    mail["Message-ID"] = f"<{hashlib.sha256(key.encode()).hexdigest()[:32]}@example.com>"
    mail.set_content(digest["last_comment"] or "No comments.", cte="quoted-printable")
    return mail


def serve(http_port: int, smtp_port: int, database: sqlite3.Connection) -> None:
    class Mailer(BaseHTTPRequestHandler):
        def do_POST(self) -> None:
            body = self.rfile.read(int(self.headers["Content-Length"]))
            try:
                self.send_once(self.headers["Idempotency-Key"], json.loads(body))
                status = HTTPStatus.NO_CONTENT
            except (KeyError, TypeError, ValueError) as error:
                # The job makes the digest a dead letter.
                self.log_error("rejected: %r", error)
                status = HTTPStatus.UNPROCESSABLE_ENTITY
            except OSError as error:
                # The job repeats the request.
                self.log_error("postponed: %r", error)
                status = HTTPStatus.SERVICE_UNAVAILABLE
            self.send_response(status)
            self.end_headers()

        def send_once(self, key: str, digest: Digest) -> None:
            if database.execute("SELECT 1 FROM sent WHERE key = ?", [key]).fetchone():
                self.log_message("duplicate %s", key)
                return
            mail = compose(key, digest)
            self.log_message("sending %s", key)
            with smtplib.SMTP(HOST, smtp_port, local_hostname="localhost", timeout=60) as smtp:
                smtp.send_message(mail)
                with database:
                    database.execute("INSERT INTO sent VALUES (?)", [key])
            self.log_message("sent %s", key)

    database.execute("CREATE TABLE IF NOT EXISTS sent (key TEXT PRIMARY KEY)")
    # One request at a time, so that a repeated one waits for the outcome of the first.
    HTTPServer((HOST, http_port), Mailer).serve_forever()


if __name__ == "__main__":
    serve(int(sys.argv[1]), int(sys.argv[2]), sqlite3.connect(sys.argv[3]))
