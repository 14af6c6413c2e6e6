"""A client of Kafka's protocol with TLS and SASL. It keeps its connections, and never retries."""

import socket
import struct

from support.codec import BROKER, NULL_TEXT, array, blob, frame, receive, text

LEADER_NOT_AVAILABLE = 5
# A broker waits this long for its followers.
PRODUCE_MS = 2000


class Refusal(OSError):
    """An answer with an error code."""


def expect_success(answer, has_message=False):
    if error := answer.take("h"):
        raise Refusal(f"error {error} {answer.text() if has_message else ''}")


class Client:
    """One thread's connections. `security` has the context for TLS, and the login."""

    def __init__(self, security):
        self.security, self.links = security, {}

    def close(self):
        while self.links:
            self.links.popitem()[1].close()

    def connect(self, addr):
        host, port = addr.split(":")
        self.links[addr] = socket.create_connection((host, port), timeout=8)
        self.links[addr].setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        if context := self.security.context():
            self.links[addr] = context.wrap_socket(self.links[addr], server_hostname=host)
        if login := self.security.login:
            expect_success(self.call(addr, 17, 1, text("PLAIN")))
            expect_success(self.call(addr, 36, 0, blob(login)), has_message=True)

    def call(self, addr, key, version, body):
        try:
            if addr not in self.links:
                self.connect(addr)
            self.links[addr].sendall(frame(key, version, body, 7, text("drill")))
            with self.links[addr].makefile("rb") as stream:
                return receive(stream, addr)
        except OSError:
            if link := self.links.pop(addr, None):
                link.close()
            raise

    def leaders(self, addr):
        """The address of each partition's leader, as far as this broker knows one."""
        answer, brokers, leaders = self.call(addr, 3, 4, struct.pack(">i?", -1, False)), {}, {}
        answer.take("i")
        for _ in answer.items():
            number, host, port, _rack = answer.take("i"), answer.text(), answer.take("i"), answer.text()
            brokers[number] = f"{host}:{port}"
        _cluster, _controller = answer.text(), answer.take("i")
        for _ in answer.items():
            _error, topic, _is_internal = answer.take("h"), answer.text(), answer.take("?")
            for _ in answer.items():
                _error, index, leader = answer.take("hii")
                for _list in ("replicas", "ISR"):
                    answer.read(4 * answer.take("i"))
                leaders[topic, index] = brokers.get(leader)
        return leaders

    def produce(self, addr, batches, transaction=None):
        """Sends `batches` by their partitions, with acks=all. Returns each partition's error and offset."""
        topics = {}
        for (topic, index), data in batches.items():
            topics.setdefault(topic, []).append(struct.pack(">i", index) + blob(data))
        body = (text(transaction) if transaction else NULL_TEXT) + struct.pack(">hi", -1, PRODUCE_MS)
        answer = self.call(addr, 0, 3, body + array(text(name) + array(it) for name, it in topics.items()))
        results = {}
        for _ in answer.items():
            topic = answer.text()
            for _ in answer.items():
                index, error, offset, _time = answer.take("ihqq")
                results[topic, index] = error, offset
        return results

    def create_topic(self, addr, name, partitions, replicas, configs):
        """`replicas` may be -1, for the cluster's default."""
        settings = array(text(key) + text(str(value)) for key, value in configs.items())
        topic = text(name) + struct.pack(">ih", partitions, replicas) + array([]) + settings
        answer = self.call(addr, 19, 4, array([topic]) + struct.pack(">i?", 7000, False))
        _counts, _name = answer.take("ii"), answer.text()
        expect_success(answer, has_message=True)

    def set_default_quota(self, addr, kind, name, rate):
        entry = array([text(kind) + NULL_TEXT]) + array([text(name) + struct.pack(">d?", rate, False)])
        answer = self.call(addr, 49, 0, array([entry]) + b"\0")
        answer.take("ii")
        expect_success(answer, has_message=True)

    def configure_broker(self, addr, number, configs):
        changes = array(text(key) + b"\0" + text(str(value)) for key, value in configs.items())
        answer = self.call(addr, 44, 0, array([bytes([BROKER]) + text(str(number)) + changes]) + b"\0")
        answer.take("ii")
        expect_success(answer, has_message=True)

    def begin_transaction(self, addr, name, partition):
        """Aborts the former transaction, and begins one. Returns its coordinator and its producer."""
        answer = self.call(addr, 10, 1, text(name) + b"\1")
        answer.take("i")
        expect_success(answer)
        _message, _number = answer.text(), answer.take("i")
        coordinator = f"{answer.text()}:{answer.take('i')}"
        answer = self.call(coordinator, 22, 0, text(name) + struct.pack(">i", 10_000))
        answer.take("i")
        expect_success(answer)
        producer, (topic, index) = answer.take("qh"), partition
        topics = array([text(topic) + struct.pack(">ii", 1, index)])
        answer = self.call(coordinator, 24, 0, text(name) + struct.pack(">qh", *producer) + topics)
        _counts, _topic, _partition = answer.take("ii"), answer.text(), answer.take("ii")
        expect_success(answer)
        return coordinator, producer

    def end_transaction(self, coordinator, name, producer, commits):
        answer = self.call(coordinator, 26, 0, text(name) + struct.pack(">qh?", *producer, commits))
        answer.take("i")
        expect_success(answer)
