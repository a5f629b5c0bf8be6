"""POST /ITEM places an order. GET / lists the latest orders."""

import signal
import sys
from contextlib import closing
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.parse import unquote

import psycopg2


def query(sql, *args):
    # The connection settings come from PGHOST, PGUSER and PGPASSWORD.
    with closing(psycopg2.connect("")) as db, db, db.cursor() as cursor:
        cursor.execute(sql, args)
        return cursor.fetchall() if cursor.description else []


class Handler(BaseHTTPRequestHandler):
    def do_GET(self):
        rows = query("SELECT item FROM orders ORDER BY id DESC LIMIT 10")
        self.respond("Orders: " + (", ".join(item for (item,) in rows) or "none"))

    def do_POST(self):
        query("INSERT INTO orders (item) VALUES (%s)", unquote(self.path[1:]))
        self.respond("Ordered")

    def respond(self, text):
        self.send_response(200)
        self.send_header("Content-Type", "text/plain; charset=utf-8")
        self.end_headers()
        self.wfile.write(text.encode() + b"\n")


signal.signal(signal.SIGTERM, lambda *_: sys.exit())
query("CREATE TABLE IF NOT EXISTS orders (id serial PRIMARY KEY, item text NOT NULL)")
ThreadingHTTPServer(("", 8000), Handler).serve_forever()
