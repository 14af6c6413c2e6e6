// A real cluster on this machine, for tests and for work on the page.

import { spawn } from "node:child_process";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { setTimeout as pause } from "node:timers/promises";

const root = new URL("../../../", import.meta.url).pathname;
const built = (name) => join(process.env.CARGO_TARGET_DIR ?? join(root, "target"), "debug", name);
let binary = process.env.YAKT_PROGRAM ?? process.env.YAKT ?? built("yakt");

/** Makes all later clusters run `examples/app`, which is a part of the program of `tests/manual`. */
export function useExample() {
  binary = built("manual");
  process.env.PROGRAM = "example";
}

/** The program of `tests/manual`, with which a test starts a server of its own. */
export const MANUAL = built("manual");

/** The first port of a cluster. Its ports are among the 900 from `YAKT_TEST_PORT`. */
export const somePort = () => Number(process.env.YAKT_TEST_PORT ?? 20_000) + Math.floor(Math.random() * 850);

export class Cluster {
  /** Starts `nodes` nodes, and waits until all are ready. Another program may use one of the ports. */
  static async start(nodes = 5, flags = [], attempts = 3) {
    try {
      return await Cluster.startAt(somePort(), nodes, flags);
    } catch (error) {
      if (attempts === 1) throw error;
      return Cluster.start(nodes, flags, attempts - 1);
    }
  }

  /**
   * Starts one node that asks for tokens.
   *
   * @param {string} token The admin's token, which the requests of this object carry.
   */
  static async startGuarded(token, attempts = 3) {
    const data = mkdtempSync(join(tmpdir(), "yakt-console-"));
    const cluster = Object.assign(new Cluster(), { port: somePort(), data, started: [], token });
    const file = join(data, "token");
    writeFileSync(file, `${token}\n`, { mode: 0o600 });
    const flags = ["-i", "1", "-a", `127.0.0.1:${cluster.port}`, "--data", join(data, "node"), "--auth", "--admin-token-file", file];
    cluster.process = spawn(binary, ["node", ...flags], { stdio: "ignore" });
    while (cluster.process.exitCode === null && cluster.process.signalCode === null) {
      if (await fetch(`${cluster.url(1)}/readyz`).then((answer) => answer.ok, () => false)) return cluster;
      await pause(100);
    }
    await cluster.stop();
    if (attempts === 1) throw new Error(`yakt node ${flags.join(" ")} ended`);
    return Cluster.startGuarded(token, attempts - 1);
  }

  static async startAt(port, nodes, flags = []) {
    const cluster = new Cluster();
    cluster.port = port;
    cluster.data = mkdtempSync(join(tmpdir(), "yakt-console-"));
    cluster.started = [];
    cluster.pids = new Map();
    // The command line of each node, which `yakt up` prints when the node dies for the first time.
    cluster.ended = new Map(Array.from({ length: nodes }, (_, i) => {
      const line = {};
      line.command = new Promise((resolve) => { line.resolve = resolve; });
      return [i + 1, line];
    }));
    cluster.process = spawn(binary, ["up", "--nodes", String(nodes), "--port", String(port), "--data", cluster.data, ...flags]);
    const lines = [];
    await new Promise((resolve, reject) => {
      createInterface(cluster.process.stdout).on("line", (line) => {
        lines.push(line);
        const node = /node (\d+): pid (\d+)/.exec(line);
        if (node) cluster.pids.set(Number(node[1]), Number(node[2]));
        const ended = /node (\d+) ended .*start it again: \S+ (.*)$/.exec(line);
        if (ended) cluster.ended.get(Number(ended[1])).resolve(ended[2].split(" "));
        const console = /console: (\S+)/.exec(line);
        if (console) resolve(cluster.console = console[1]);
      });
      cluster.process.stderr.on("data", (text) => lines.push(String(text)));
      cluster.process.on("exit", () => reject(new Error(`yakt up ended:\n${lines.join("\n")}`)));
    });
    return cluster;
  }

  /** The HTTP address of a node. */
  url(id) { return `http://127.0.0.1:${this.port + 10 * (id - 1) + 1}`; }

  /** Starts a further node, which joins through node 1. */
  join(id, flags = []) {
    const place = ["-i", String(id), "-a", `127.0.0.1:${this.port + 10 * (id - 1)}`, "-e", `1/127.0.0.1:${this.port}`];
    this.started.push(spawn(binary, ["node", ...place, "--data", join(this.data, `joined-${id}`), ...flags], { stdio: "ignore" }));
  }

  /** Kills a node like `kill -9`. Returns a function that starts it again. */
  async kill(id) {
    process.kill(this.pids.get(id), "SIGKILL");
    return async () => {
      const node = spawn(binary, await this.ended.get(id).command, { stdio: "ignore" });
      this.pids.set(id, node.pid);
      this.started.push(node);
    };
  }

  async ask(path, { method = "GET", body, node = 1 } = {}) {
    const headers = body ? { "content-type": "application/json" } : {};
    if (this.token) headers.authorization = `Bearer ${this.token}`;
    const signal = AbortSignal.timeout(30_000);
    const answer = await fetch(this.url(node) + path, { method, headers, body: body && JSON.stringify(body), signal });
    const json = answer.status === 204 ? null : await answer.json();
    if (!answer.ok) throw new Error(`${path}: ${json.detail}`);
    return json;
  }

  post(path, body, node) { return this.ask(path, { method: "POST", body, node }); }

  setStatus(brokerId, brokerStatus) { return this.post("/update_broker", { brokerId, brokerStatus }); }

  /** Creates a topic with any number of partitions. One request creates at most 10,000. */
  async createTopic(name, partitions) {
    const step = 10_000;
    const topic = await this.post("/create_topic", { name, partitions: Math.min(step, partitions), replicationFactor: 3 });
    for (let count = 2 * step; count <= partitions; count += step) {
      await this.post("/create_partitions", { topicUUID: topic.fields.topicUUID, partitions: count });
    }
  }

  /**
   * Reports, as the leaders would, that all running replicas have caught up.
   *
   * @param {import("../src/shared/records").Partition[]} [partitions] By default, all that have replicas out of sync.
   */
  async catchUp(partitions) {
    const fieldsOf = async (path, name) => (await this.ask(path)).records[name].map(({ fields }) => fields);
    const brokers = await fieldsOf("/get_active_brokers", "RegisterBrokerRecord");
    for (const partition of partitions ?? await fieldsOf("/get_partitions?health=underReplicated", "PartitionRecord")) {
      const { topicUUID, partitionId, leaderEpoch, partitionEpoch } = partition;
      const { brokerId, brokerEpoch } = brokers.find((broker) => broker.internalUUID === partition.leader);
      const ISR = partition.replicas.filter((id) => brokers.some((broker) => broker.brokerId === id));
      await this.post("/alter_partition", { topicUUID, partitionId, leaderEpoch, partitionEpoch, brokerId, brokerEpoch, ISR });
    }
  }

  async leader(node = 1) { return (await this.ask("/cluster", { node })).leader; }

  async stop() {
    const ends = [this.process, ...this.started].filter((child) => child.exitCode === null && child.signalCode === null)
      .map((child) => new Promise((resolve) => { child.removeAllListeners("exit"); child.on("exit", resolve); child.kill("SIGTERM"); }));
    await Promise.all(ends);
    rmSync(this.data, { recursive: true });
  }

  /** Brokers in three racks, some topics, a fenced broker, and everything that follows from it. */
  async fill() {
    for (let id = 1; id <= 6; id++) {
      const broker = { brokerId: id, brokerHost: `kafka-${id}.internal`, brokerPort: 9092, rackId: "abc"[id % 3] };
      await this.post("/register_broker", broker);
    }
    const topics = { orders: 12, payments: 6, "payments.retries": 3, shipments: 8, "audit-log": 4, "users.profile": 6, inventory: 10, sessions: 24 };
    for (const [name, partitions] of Object.entries(topics)) await this.post("/create_topic", { name, partitions, replicationFactor: 3 });
    await this.post("/create_topic", { name: "scratch", assignments: [[4], [4], [1]] });
    await this.post("/alter_configs", { resourceType: "TOPIC", resourceName: "orders", configs: [{ name: "retention.ms", operation: "SET", value: "2592000000" }] });
    for (const brokerId of [1, 2, 2, 3]) await this.post("/register_producer", { brokerId });
    await this.post("/update_broker", { brokerId: 4, brokerStatus: "FENCED" });
  }
}
