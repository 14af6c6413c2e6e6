"""nginx.conf, with a real nginx in front of the nodes of yakt.toml."""

import json
import re
import shutil
import time

import files
from harness import PATIENCE, PROXY, Case, Host, output, until

# With a single process, no worker outlives the test.
MAIN = """
daemon off;
master_process off;
pid nginx.pid;
error_log stderr info;
events {}
http {
    access_log off;
    client_body_temp_path body;
    fastcgi_temp_path fastcgi;
    proxy_temp_path proxy;
    scgi_temp_path scgi;
    uwsgi_temp_path uwsgi;
    include yakt.conf;
}
"""


def delivers(stream, part):
    """Whether a line with `part` arrives. A node that loses its leader ends its streams."""
    deadline = time.monotonic() + PATIENCE
    while (line := stream.readline().decode()) and time.monotonic() < deadline:
        if part in line:
            return True
    return False


class Nginx(Case):
    def setUp(self):
        site, settings = self.site, files.text("nginx.conf")
        site.add_machines()
        self.proxy = proxy = Host(site, re.search(r"server_name (.+);", settings)[1])
        output(site.shell(f"yakt cert node proxy --host {proxy.name} --dir pki --cluster-key pki/cluster.key"))
        for file in ("proxy.pem", "ca.pem"):
            shutil.copy(site.pki / file, proxy.path(f"/etc/nginx/yakt/{file}"))
        settings = proxy.local(settings).replace("listen 443", f"listen {proxy.ip}:{PROXY}")
        proxy.path("yakt.conf").write_text(settings)
        proxy.path("nginx.conf").write_text(MAIN)
        proxy.command = ["nginx", "-p", proxy.root, "-c", "nginx.conf"]
        site.start()
        proxy.start()

    def ask(self, *request, **options):
        return self.proxy.ask(*request, port=PROXY, **options)

    def test_requests_pass_with_their_token_and_their_host(self):
        site, token = self.site, self.site.token()
        self.assertEqual(self.ask("POST", "/create_topic", {"name": "orders"})[0], 401)
        site.create_topic(self.proxy, "orders", port=PROXY)
        self.assertTrue(site.has_topic(site.nodes[0], "orders"))

        page = {"Origin": f"https://{self.proxy.name}:{PROXY}", "Idempotency-Key": "delete"}
        status, body = self.ask("DELETE", "/delete_topic/orders", token=token, headers=page)
        self.assertEqual(status, 200, body)
        self.assertFalse(site.has_topic(site.nodes[0], "orders"))
        foreign = {"Host": "other.example.com", "User-Agent": "Mozilla/5.0"}
        status, body = self.ask("GET", "/cluster", token=token, headers=foreign)
        self.assertEqual((status, json.loads(body)["code"]), (403, "unknown_host"))

        # nginx takes the nodes in turn, so one of these writes meets the stopped node.
        site.nodes[1].stop()
        for number in range(5):
            site.create_topic(self.proxy, f"topic-{number}", port=PROXY)

    def test_events_arrive_while_their_stream_is_open(self):
        site, options = self.site, {"token": self.site.token(), "port": PROXY}

        def sees_a_new_topic(name):
            with self.proxy.open("GET", "/watch/0?kinds=TopicRecord", **options) as stream:
                if stream.status != 200:
                    return False
                site.create_topic(site.nodes[0], name)
                return delivers(stream, f'"{name}"')

        until("a watch shows a new topic", lambda: sees_a_new_topic(f"topic-{time.monotonic_ns()}"))
        with self.proxy.open("GET", "/cluster/watch", **options) as stream:
            for _ in range(2):
                self.assertTrue(delivers(stream, '"clusterId"'))
        # The longest poll waits 60 s, which is also the default of nginx.
        self.assertGreater(int(re.search(r"proxy_read_timeout (\d+)s;", files.text("nginx.conf"))[1]), 60)
