"""The machines and containers of the examples, as child processes on loopback.

Each host has its own loopback address. nss_wrapper resolves the examples' host names to these, so the
names and the certificates stay as they are. Only ports, paths and 0.0.0.0 are replaced.
"""

import contextlib
import functools
import http.client
import itertools
import json
import os
import re
import shlex
import shutil
import socket
import ssl
import subprocess
import unittest

import files
from support import processes
from support.cases import scratch_folder

PROGRAM = os.environ["YAKT_PROGRAM"]
# These ports are below the range from which the system chooses.
RAFT = int(os.environ.get("YAKT_DEPLOY_PORT", "29010"))
HTTP, KAFKA, PROXY, PROMETHEUS, BROKER = range(RAFT + 1, RAFT + 6)
PATIENCE = 120
NETWORKS = itertools.count(1)

run = functools.partial(processes.capture, timeout=PATIENCE)
until = functools.partial(processes.until, seconds=PATIENCE)


def output(done):
    assert done.returncode == 0, f"{done.args} failed:\n{done.stdout}{done.stderr}"
    return done.stdout + done.stderr


class Host(processes.Logged):
    """A machine or a container. Its files are below `root`, and it runs one server."""

    def __init__(self, site, name):
        self.site, self.name, self.root = site, name, site.folder / name
        self.ip = f"127.29.{site.network}.{len(site.hosts) + 1}"
        self.command, self.variables = [], {}
        super().__init__(self.root / "log")
        self.root.mkdir()
        site.hosts.append(self)

    def local(self, text):
        """`text` with this host's paths, ports and address."""
        # With 0.0.0.0, a node advertises its name. With an address, it would advertise that.
        text = text.replace("--kafka=0.0.0.0", f"--kafka={self.name}")
        text = text.replace("/usr/local/bin/yakt", PROGRAM).replace("0.0.0.0", self.ip).replace(":9092", f":{BROKER}")
        text = re.sub(r"(?<![\w/.-])/(etc|var|data|usr/bin/yakt)\b", lambda path: f"{self.root}{path[0]}", text)
        return re.sub(r":501([012])\b", lambda port: f":{RAFT + int(port[1])}", text)

    def path(self, path):
        path = self.root / path.lstrip("/")
        path.parent.mkdir(parents=True, exist_ok=True)
        return path

    def environment(self):
        names = [f"{self.ip} localhost\n", *(f"{host.ip} {host.name}\n" for host in self.site.hosts)]
        hosts = self.root / f"hosts-{len(names)}"
        if not hosts.exists():
            hosts.write_text("".join(names))
        return {
            "PATH": f"{self.site.folder / 'bin'}:{os.environ['PATH']}",
            "HOSTNAME": self.name.split(".")[0],
            "LD_PRELOAD": os.environ["YAKT_NSS_WRAPPER"],
            "NSS_WRAPPER_HOSTS": str(hosts),
            # Otherwise Prometheus uses Go's resolver, and not the C library's.
            "GODEBUG": "netdns=cgo",
        } | {name: self.local(value) for name, value in self.variables.items()}

    def execute(self, *words):
        return run([self.local(word) for word in words], env=self.environment(), cwd=self.root)

    def start(self):
        words = [self.local(str(word)) for word in self.command]
        self.launch(words, env=self.environment(), cwd=self.root, stdin=subprocess.DEVNULL)

    def wait(self):
        return self.child.wait(PATIENCE)

    def stop(self):
        self.child.terminate()
        return self.wait()

    def connect(self, port, name=None, identity=None):
        raw = socket.create_connection((self.ip, port), PATIENCE)
        context = ssl.create_default_context(cafile=self.site.pki / "ca.pem")
        if identity:
            context.load_cert_chain(identity)
        return context.wrap_socket(raw, server_hostname=name or self.name)

    @contextlib.contextmanager
    def open(self, method, path, body=None, token=None, headers=None, port=HTTP):
        assert self.runs(), f"{self.name} has stopped:\n{self.output()[-2000:]}"
        with contextlib.closing(http.client.HTTPConnection(self.name, port)) as connection:
            connection.sock = self.connect(port)
            headers = {"Content-Type": "application/json"} | (headers or {})
            if token:
                headers["Authorization"] = f"Bearer {token}"
            connection.request(method, path, body and json.dumps(body), headers)
            with connection.getresponse() as answer:
                yield answer

    def ask(self, *request, **options):
        """The status and the body. Asks again after 503 and 504: a busy machine causes elections."""

        def answer():
            with self.open(*request, **options) as it:
                if it.status in (503, 504):
                    raise OSError(it.read())
                return it.status, it.read().decode()

        return until(f"{self.name} answers {request}", answer)

    def cluster(self):
        status, body = self.ask("GET", "/cluster", token=self.site.token())
        assert status == 200, body
        return json.loads(body)


class Site:
    """The hosts of one test, and the operator's machine, on which the README's commands run."""

    def __init__(self, folder):
        self.folder, self.network, self.hosts, self.nodes = folder, next(NETWORKS), [], []
        (folder / "bin").mkdir()
        (folder / "bin/yakt").symlink_to(PROGRAM)
        self.operator = Host(self, "operator")
        self.pki = self.operator.root / "pki"

    def shell(self, script):
        return self.operator.execute("bash", "-euc", script)

    def token(self):
        """An admin's token. The cluster must serve before the first call."""
        path = self.pki / "admin.token"
        if not path.exists():
            addrs = ",".join(f"{node.name}:{HTTP}" for node in self.nodes)
            create = f"yakt tokens create admin-$RANDOM --role admin --addr {addrs} --cluster-key pki/cluster.key"
            path.write_text(until("an admin has a token", lambda: self.shell(create).stdout))
        return path.read_text().strip()

    def create_key(self, block):
        output(self.shell(files.readme(block) + "yakt key ca pki/cluster.key >pki/ca.pem"))

    def add_node(self, name, command, variables):
        node = Host(self, name)
        node.command, node.variables = command, variables
        self.nodes.append(node)
        return node

    def add_machines(self):
        """Installs the unit's files on the five machines of yakt.toml."""
        self.create_key("systemd")
        unit, settings = files.unit(), files.text("yakt.toml")
        for name in files.machines():
            node = self.add_node(name, shlex.split(unit["ExecStart"]), {})
            node.path(f"/var/lib/{unit['StateDirectory']}").mkdir()
            node.path("/etc/yakt/yakt.toml").write_text(node.local(settings))
            self.copy_secrets(node)

    def copy_secrets(self, node):
        shutil.copy(self.pki / "cluster.key", node.path("/etc/yakt/cluster.key"))

    def start(self):
        for node in self.nodes:
            node.start()
        return self.wait_for_cluster()

    def wait_for_cluster(self):
        """The id of the one cluster in which all five nodes are ready voters."""
        for node in self.nodes:
            node.ask("GET", "/readyz")
            until("five nodes vote", lambda node=node: sum(it["voter"] for it in node.cluster()["nodes"]) == 5)
        ids = {node.cluster()["clusterId"] for node in self.nodes}
        assert len(ids) == 1, f"the nodes are in several clusters: {ids}"
        return ids.pop()

    def create_topic(self, host, name, **options):
        request = {"token": self.token(), "headers": {"Idempotency-Key": name}} | options
        status, body = host.ask("POST", "/create_topic", {"name": name}, **request)
        assert status < 300, body

    def has_topic(self, host, name, **options):
        return host.ask("GET", f"/get_topic_by_name/{name}", token=self.token(), **options)[0] == 200

    def close(self):
        for host in self.hosts:
            host.kill()


class Case(unittest.TestCase):
    """A test with its own site. The folder stays after a failure."""

    def run(self, result=None):
        with scratch_folder("yakt-deploy-", result) as folder, contextlib.closing(Site(folder)) as self.site:
            return super().run(result)

    def assert_secured(self, node):
        self.assertEqual(node.ask("GET", "/cluster")[0], 401)
        plain = http.client.HTTPConnection(node.ip, HTTP, timeout=PATIENCE)
        with contextlib.closing(plain), contextlib.suppress(ConnectionError, http.client.HTTPException):
            plain.request("GET", "/healthz")
            self.assertNotEqual(plain.getresponse().status, 200)
