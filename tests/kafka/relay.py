"""A TCP relay on loopback, which lets a test act at an exact point of a conversation."""

import select
import socket
import socketserver
import threading
from contextlib import suppress


def pass_on(data, send):
    send(data)


class Relay(socketserver.ThreadingTCPServer):
    """Calls `on_request` or `on_answer` with each piece of data, and a function that sends it on."""

    allow_reuse_address = daemon_threads = True
    request_queue_size = 64

    def __init__(self, case, port, target_port, on_request=pass_on, on_answer=pass_on):
        super().__init__(("127.0.0.1", port), None)
        self.target, self.on_request, self.on_answer = ("127.0.0.1", target_port), on_request, on_answer
        threading.Thread(target=self.serve_forever, daemon=True).start()
        case.addCleanup(self.server_close)
        case.addCleanup(self.shutdown)

    def finish_request(self, client, _address):
        with suppress(ConnectionError), socket.create_connection(self.target) as target:
            while data := (source := select.select([client, target], [], [])[0][0]).recv(1 << 20):
                if source is client:
                    self.on_request(data, target.sendall)
                else:
                    self.on_answer(data, client.sendall)
