"""Stores the body of each POST request as a note. GET returns the newest notes."""

from contextlib import closing
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

import psycopg2

PASSWORD = Path("/run/secrets/app_password").read_text().rstrip("\n")


def execute(statement, *parameters):
    # The PG* variables in compose.yaml select the primary. Without the TCP settings, a query to a
    # node that has lost power would hang for many minutes.
    connection = psycopg2.connect(password=PASSWORD, keepalives_idle=2, keepalives_interval=1, tcp_user_timeout=5000)
    with closing(connection), connection, connection.cursor() as cursor:
        cursor.execute(statement, parameters)
        return "".join(f"{row[0]}\n" for row in cursor)


class Handler(BaseHTTPRequestHandler):
    def do_GET(self):
        if self.path == "/health":
            self.respond(200, "ok\n")
        else:
            self.query("SELECT note FROM notes ORDER BY id DESC LIMIT 20")

    def do_POST(self):
        note = self.rfile.read(int(self.headers.get("Content-Length", 0))).decode()
        self.query("INSERT INTO notes (note) VALUES (%s) RETURNING id", note)

    def query(self, statement, *parameters):
        try:
            self.respond(200, execute(statement, *parameters))
        except psycopg2.Error as error:  # the write may or may not have been committed
            self.log_error("%s", error)
            self.respond(503, "the database is unavailable\n")

    def respond(self, status, text):
        self.send_response(status)
        self.send_header("Content-Type", "text/plain; charset=utf-8")
        self.end_headers()
        self.wfile.write(text.encode())


ThreadingHTTPServer(("", 8000), Handler).serve_forever()
