"""Serves moto's DynamoDB and SQS on a loopback port: dynamodb.py PORT READY_FILE

moto isn't atomic under concurrency, and several test programs share it, so this server passes it one request at a time.
"""

import os
import sys
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path


class Server(ThreadingHTTPServer):
    request_queue_size = 128
    moto_lock = threading.Lock()
    moto = None


class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def do_POST(self):
        body = self.rfile.read(int(self.headers["Content-Length"]))
        service = "sqs" if self.headers.get("X-Amz-Target", "").startswith("AmazonSQS.") else "dynamodb"
        with self.server.moto_lock:
            response = self.server.moto[service].post("/", data=body, headers=self.headers.items())

        self.send_response_only(response.status_code)
        for name, value in response.headers:
            self.send_header(name, value)
        self.end_headers()
        self.wfile.write(response.data)


def leave_network():
    """Moves this process to an empty network namespace. A socket that is already listening stays reachable."""
    try:
        os.unshare(os.CLONE_NEWUSER | os.CLONE_NEWNET)
    except (AttributeError, OSError) as error:
        print(f"moto shares the machine's network, because it can't have a namespace: {error}", file=sys.stderr)


def load_moto():
    # Imported here, so that none of moto's code runs before leave_network.
    from moto.server import create_backend_app
    from werkzeug.test import Client

    return {service: Client(create_backend_app(service), use_cookies=False) for service in ("dynamodb", "sqs")}


def main():
    port, ready_file = sys.argv[1:]
    server = Server(("127.0.0.1", int(port)), Handler)
    leave_network()
    server.moto = load_moto()
    Path(ready_file).touch()
    server.serve_forever()


if __name__ == "__main__":
    main()
