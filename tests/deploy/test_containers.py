"""The command lines of the Containerfile, compose.yaml and kubernetes.yaml. No engine runs them."""

import json
import shutil

import files
from harness import BROKER, HTTP, KAFKA, Case, output, until
from kafka import CLUSTER_AUTHORIZATION_FAILED, Broker, describe_controllers
from support.cases import slow

IMAGE = files.image()
ENTRYPOINT = json.loads(IMAGE["ENTRYPOINT"][-1])
VARIABLES = dict(it.split("=", 1) for it in IMAGE["ENV"])


class Containers(Case):
    """The checks that both engines share."""

    def assert_admits_brokers(self, engine):
        site, settings = self.site, Broker(self.site, engine).create_files()
        servers = settings["controller.quorum.bootstrap.servers"].split(",")
        self.assertEqual(servers, [f"{node.name}:{KAFKA}" for node in site.nodes])
        self.assertIn("StandardAuthorizer", settings["authorizer.class.name"])
        # A client does not become a super user by its name.
        for subject in ("broker 1", "broker 27", "client yakt-admin"):
            output(site.shell(f"yakt cert {subject} --dir pki --cluster-key pki/cluster.key"))
        for node in site.nodes:
            errors = [describe_controllers(node, user) for user in ("broker-1", "broker-27", "yakt-admin")]
            self.assertEqual(errors, [0, 0, CLUSTER_AUTHORIZATION_FAILED])

    def assert_serves_a_real_broker(self, engine):
        site, broker = self.site, Broker(self.site, engine)
        site.start()
        broker.create_files()
        broker.start()
        # The broker must find the next leader by its name.
        site.nodes[until("a node leads", lambda: site.nodes[0].cluster()["leader"]) - 1].stop()
        node = next(it for it in site.nodes if it.runs())
        created = broker.follow("broker use", node)
        self.assertIn("Created topic orders", output(created))
        topic = f"--bootstrap-server {broker.name}:{BROKER} --command-config pki/admin.properties --topic orders"
        output(site.shell(f"echo hello | kafka-console-producer.sh {topic} --sync"))
        read = site.shell(f"kafka-console-consumer.sh {topic} --partition 0 --offset 0 --max-messages 1")
        self.assertIn("hello", output(read).splitlines())
        size = next(broker.root.rglob("orders-0/*.log")).stat().st_size

        def planned_bytes():
            return json.loads(node.ask("GET", "/plan_moves", token=site.token())[1])["brokers"][0].get("bytes")

        until("a plan knows the broker's bytes", lambda: planned_bytes() == [size, size])


class Compose(Containers):
    def add_containers(self):
        site, (compose,) = self.site, files.yaml("compose.yaml")
        site.create_key("compose")
        volumes = []
        for name, service in compose["services"].items():
            self.assertEqual(service["hostname"], name)
            node = site.add_node(name, ENTRYPOINT + service["command"], VARIABLES | service["environment"])
            for source, target, *_ in (it.split(":") for it in service["volumes"]):
                if source in compose["volumes"]:
                    volumes.append((source, target))
                    node.path(target).mkdir()
                else:
                    node.path(target).symlink_to(site.operator.root / source)
        self.assertEqual(sorted(volumes), [(name, VARIABLES["YAKT_NODE_DATA"]) for name in compose["volumes"]])
        return compose

    @slow
    def test_a_real_broker_stores_a_message(self):
        self.add_containers()
        self.assert_serves_a_real_broker("compose")

    def test_five_containers_form_a_cluster_and_only_a_stopped_one_is_unhealthy(self):
        site, compose = self.site, self.add_containers()
        form, *check = compose["x-node"]["healthcheck"]["test"]
        self.assertEqual(form, "CMD")
        site.start()
        self.assert_secured(site.nodes[0])
        self.assertIn("yakt-5", output(site.nodes[0].execute("yakt", "status")))
        self.assert_admits_brokers("compose")
        site.nodes[4].stop()
        self.assertNotEqual(site.nodes[4].execute(*check).returncode, 0)
        for node in site.nodes[:4]:
            until(f"{node.name} is healthy", lambda node=node: node.execute(*check).returncode == 0)


class Kubernetes(Containers):
    def setUp(self):
        self.headless, self.api, self.budget, self.set = files.yaml("kubernetes.yaml")
        self.pod = self.set["spec"]["template"]["spec"]
        (self.container,) = self.pod["containers"]

    def add_pods(self):
        site, spec, metadata = self.site, self.set["spec"], self.set["metadata"]
        site.create_key("kubernetes")
        mounts = {it["name"]: it["mountPath"] for it in self.container["volumeMounts"]}
        self.volume = mounts[spec["volumeClaimTemplates"][0]["metadata"]["name"]]
        variables = VARIABLES | {it["name"]: it["value"] for it in self.container["env"]}
        for ordinal in range(spec["replicas"]):
            name = f"{metadata['name']}-{ordinal}.{spec['serviceName']}.{metadata['namespace']}.svc"
            pod = site.add_node(name, ENTRYPOINT + self.container["args"], variables)
            self.give_empty_volume(pod)
            shutil.copy(site.pki / "cluster.key", pod.path(f"{mounts['secrets']}/cluster.key"))
        return site.nodes

    def give_empty_volume(self, pod):
        shutil.rmtree(pod.path(self.volume), ignore_errors=True)
        # A new ext4 file system contains this folder.
        pod.path(f"{self.volume}/lost+found").mkdir()

    def remove_node_1(self, pod):
        def is_removed():
            pod.execute("yakt", "remove", "--node", "1")
            return all(it["id"] != 1 for it in pod.cluster()["nodes"])

        until("node 1 is removed", is_removed)

    def write_config(self, pod):
        """Kafka mode refuses a topic while no broker runs."""
        until("Kafka mode is on", lambda: "cluster id" in pod.execute("yakt", "kafka", "status").stdout)
        output(pod.execute("yakt", "configs", "set", "brokers", "num.partitions=17"))

    def assert_has_config(self, pod):
        self.assertRegex(output(pod.execute("yakt", "configs", "describe", "brokers")), r"num\.partitions +17")

    def passes(self, pod, probe):
        request = self.container[probe]["httpGet"]
        ports = {it["name"]: it["containerPort"] for it in self.container["ports"]}
        self.assertEqual((request["scheme"], pod.local(f":{ports[request['port']]}")), ("HTTPS", f":{HTTP}"))
        with pod.open("GET", request["path"]) as answer:
            return answer.status == 200

    def assert_alive_but_not_ready(self, pod):
        for probe in ("startupProbe", "livenessProbe"):
            until(f"the {probe} passes", lambda probe=probe: self.passes(pod, probe))
        self.assertFalse(self.passes(pod, "readinessProbe"))

    def test_the_objects_fit_together(self):
        spec = self.set["spec"]
        selectors = [it["spec"]["selector"] for it in (self.headless, self.api)]
        selectors += [it["spec"]["selector"]["matchLabels"] for it in (self.budget, self.set)]
        self.assertEqual(selectors, [spec["template"]["metadata"]["labels"]] * 4)
        self.assertEqual(spec["serviceName"], self.headless["metadata"]["name"])
        self.assertEqual(self.headless["spec"]["clusterIP"], "None")
        self.assertIs(self.headless["spec"]["publishNotReadyAddresses"], True)
        self.assertLess(self.budget["spec"]["maxUnavailable"], spec["replicas"] / 2)
        ports = {it["name"]: it["containerPort"] for it in self.container["ports"]}
        self.assertEqual({it["name"]: it["port"] for it in self.headless["spec"]["ports"]}, ports)
        self.assertEqual(IMAGE["EXPOSE"], [" ".join(map(str, ports.values()))])
        self.assertIn(f"--kafka=0.0.0.0:{ports['kafka']}", self.container["args"])
        user = self.pod["securityContext"]
        self.assertEqual(IMAGE["USER"], [f"{user['runAsUser']}:{user['runAsGroup']}"])
        self.assertNotEqual(user["runAsUser"], 0)

    @slow
    def test_a_real_broker_stores_a_message(self):
        self.add_pods()
        self.assert_serves_a_real_broker("kubernetes")

    def test_the_pods_return_after_a_full_stop(self):
        site, pods = self.site, self.add_pods()
        cluster = site.start()
        self.assert_secured(pods[0])
        pods[0].connect(HTTP, f"{self.api['metadata']['name']}.{self.api['metadata']['namespace']}.svc").close()
        self.assert_admits_brokers("kubernetes")
        self.write_config(pods[0])
        for pod in pods:
            pod.child.terminate()
        self.assertEqual([pod.wait() for pod in pods], [0] * 5)
        for line in pods[0].output().splitlines():
            json.loads(line)

        # The default policy would wait here for ever.
        pods[0].start()
        self.assert_alive_but_not_ready(pods[0])
        self.assertEqual(self.set["spec"]["podManagementPolicy"], "Parallel")
        for pod in pods[1:]:
            pod.start()
        self.assertEqual(site.wait_for_cluster(), cluster)
        for pod in pods:
            until("the pod is ready", lambda pod=pod: self.passes(pod, "readinessProbe"))
        self.assert_has_config(pods[4])

    def test_the_first_pod_with_an_emptied_volume_joins_and_founds_no_second_cluster(self):
        site, (first, *others) = self.site, self.add_pods()
        cluster = site.start()
        self.write_config(first)
        first.stop()
        self.remove_node_1(others[0])
        self.give_empty_volume(first)

        # While no other pod answers, the cluster looks most like a new one.
        for pod in others:
            pod.child.terminate()
        for pod in others:
            pod.wait()
        first.start()
        until("the first pod waits", lambda: "waiting for a cluster" in first.output())
        self.assert_alive_but_not_ready(first)
        for pod in others:
            pod.start()
        self.assertEqual(site.wait_for_cluster(), cluster)
        self.assert_has_config(first)

    def test_a_pod_that_lost_its_volume_is_refused_until_its_member_is_removed(self):
        site, (first, second, *_) = self.site, self.add_pods()
        cluster = site.start()
        first.stop()
        self.give_empty_volume(first)
        first.start()
        self.assertEqual(first.wait(), 1)
        self.assertIn("is a member with another data directory", first.output())
        self.remove_node_1(second)
        first.start()
        self.assertEqual(site.wait_for_cluster(), cluster)
