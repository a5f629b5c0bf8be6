"""A client of one member of a clustered application, in that member's network namespace.

clustered_client.py APP prepare      creates the table or queue
clustered_client.py APP read         prints every stored value
clustered_client.py APP write NAME   writes values for ever, and prints what happens as
                                     "EVENT TIME [VALUE]", with the time at which the attempt began
"""

import base64
import contextlib
import http.client
import itertools
import json
import signal
import socket
import sys
import time

HOST = "127.0.0.1"
TIMEOUT = 10  # seconds for one attempt to write


class Etcd:
    port = 2379

    def __init__(self):
        self.connection = http.client.HTTPConnection(HOST, self.port)

    def request(self, method, path, body=None):
        self.connection.request(method, path, body and json.dumps(body))
        response = self.connection.getresponse()
        return response.status, json.load(response)

    def call(self, name, key, **fields):
        status, body = self.request("POST", "/v3/kv/" + name, {"key": base64.b64encode(key.encode()).decode(), **fields})
        if status != 200 or "header" not in body:
            raise RuntimeError(body)
        return body

    def joined(self):  # /health also fails when a member is merely slow, so that proves nothing
        status, body = self.request("GET", "/health")
        if status != 200 and self.request("POST", "/v3/maintenance/status", {})[1].get("leader"):
            raise RuntimeError(body)
        return status == 200

    def prepare(self):
        pass

    def write(self, value):
        self.call("put", value)
        return True

    def read(self):  # serializable, so from this member's own data
        body = self.call("range", "\0", range_end="AA==", serializable=True, keys_only=True)
        return [base64.b64decode(item["key"]).decode() for item in body.get("kvs", [])]


class MongoDB:
    port = 27017

    def __init__(self):
        import pymongo

        self.connection = pymongo.MongoClient(HOST, directConnection=True, w="majority", readPreference="nearest", retryWrites=False)

    def joined(self):
        state = self.connection.admin.command("isMaster")
        return state["ismaster"] or state["secondary"]

    def prepare(self):
        pass

    def write(self, value):
        primary = self.connection.admin.command("isMaster")["ismaster"]
        return primary and self.connection.test.writes.insert_one({"_id": value}).acknowledged

    def read(self):
        return [document["_id"] for document in self.connection.test.writes.find()]


class RabbitMQ:
    port = 5672

    def __init__(self):
        import pika

        self.persistent = pika.BasicProperties(delivery_mode=2)
        self.connection = pika.BlockingConnection(pika.ConnectionParameters(HOST, heartbeat=0))
        self.channel = self.connection.channel()
        self.channel.confirm_delivery()

    def joined(self):  # it accepts connections only then
        return True

    def prepare(self):
        self.channel.queue_declare("writes", durable=True, arguments={"x-queue-type": "quorum"})

    def write(self, value):  # raises an exception unless the broker confirms
        self.channel.basic_publish("", "writes", value, self.persistent, mandatory=True)
        return True

    def read(self):  # without acknowledgements, so the messages return to the queue
        self.channel.basic_qos(prefetch_count=65535)
        count = self.channel.queue_declare("writes", passive=True).method.message_count  # writes continue
        values = [body.decode() for _, _, body in itertools.islice(self.channel.consume("writes"), count)]
        self.connection.close()
        return values


class Galera:
    port = 3306

    def __init__(self):
        import pymysql

        self.connection = pymysql.connect(host=HOST, user="root", autocommit=True)

    def query(self, *statement):
        with self.connection.cursor() as cursor:
            cursor.execute(*statement)
            return cursor.fetchall()

    def joined(self):
        return self.query("SHOW STATUS LIKE 'wsrep_ready'")[0][1] == "ON"

    def prepare(self):
        self.query("CREATE DATABASE IF NOT EXISTS app")
        self.query("CREATE TABLE IF NOT EXISTS app.writes (value VARCHAR(64) PRIMARY KEY)")

    def write(self, value):
        self.query("INSERT INTO app.writes VALUES (%s)", [value])
        return True

    def read(self):
        return [row[0] for row in self.query("SELECT value FROM app.writes")]


def listens(port):
    with socket.socket() as probe:
        return probe.connect_ex((HOST, port)) == 0


def time_out(*_):
    raise RuntimeError("timed out")


def write(app, name):
    signal.signal(signal.SIGALRM, time_out)
    client, joined = None, False
    for n in itertools.count():
        began = time.time_ns()
        try:
            signal.alarm(TIMEOUT)
            if not client and not listens(app.port):
                print("closed" if joined else "joining", began, flush=True)
            else:
                client = client or app()
                if not joined:
                    joined = client.joined()
                    print("joined" if joined else "joining", began, flush=True)
                elif client.write(f"{name}-{n}"):
                    print("acknowledged", began, f"{name}-{n}", flush=True)
        except Exception:  # the write may or may not be stored
            signal.alarm(TIMEOUT)
            with contextlib.suppress(Exception):
                client.connection.close()
            client = None
            time.sleep(0.5)
        signal.alarm(0)
        time.sleep(0.5)


app = {"etcd": Etcd, "mongodb": MongoDB, "rabbitmq": RabbitMQ, "galera": Galera}[sys.argv[1]]
if sys.argv[2] == "write":
    write(app, sys.argv[3])
else:
    signal.alarm(120)
    print(*getattr(app(), sys.argv[2])() or [], sep="\n")
