// The recording of an invented run, for tests of the report and for work on it. Its form is that of
// `sim/engine/record/recording.rs`.
//
// Node 1 leads term 1, and is cut off at 4 s. Node 3 is elected, and a client still reads an old state
// from node 1. Node 1 then removes its last entries. Node 4 loses its power, node 5 is paused, and node 3
// is killed. Node 2 leads term 3.
//
//     node test/recording.mjs report.html      # writes the report of this run

import { readFileSync, writeFileSync } from "node:fs";

const NODES = [1, 2, 3, 4, 5];
const host = (id) => `n${id}`;
const uuid = (number) => `00000000-0000-4000-8000-${String(number).padStart(12, "0")}`;

const broker = (id) => ["RegisterBrokerRecord", {
  internalUUID: uuid(900 + id), brokerId: id, brokerHost: `kafka-${id}`, brokerPort: "9092", brokerStatus: "ALIVE", rackId: "", epoch: 0,
  sessionTimeoutMs: null, inControlledShutdown: false,
}];
const partition = (topic, partitionId) => ["PartitionRecord", {
  partitionId, topicUUID: uuid(topic), replicas: [1, 2, 3], ISR: [1, 2, 3], removingReplicas: [], addingReplicas: [],
  leader: uuid(901 + ((topic + partitionId) % 3)), partitionEpoch: 0, leaderEpoch: 0, recovering: false,
}];

/** The records of a write. The first one registers the brokers, and some delete the topic before. */
function written(number, name) {
  if (number === 0) return [1, 2, 3].map(broker);
  if (number % 9 === 8 && name !== "late") {
    return [["RemoveTopicRecord", { topicUUID: uuid(number - 1), name: `t${number - 1}`, partitions: [{ first: 0, last: 1 }] }]];
  }
  return [["TopicRecord", { topicUUID: uuid(number), name }], partition(number, 0), partition(number, 1)];
}

/** `pause` is the time between two writes in milliseconds. */
export function recording({ pause = 150 } = {}) {
  const [events, messages, operations, changes] = [[], [], [], []];
  const event = (at, node, kind, text, more = {}) => events.push({ at, node: node && host(node), kind, text, ...more });
  const role = (at, node, role, term) => event(at, node, "role", `${role} in term ${term}`, { role, term });
  const ballot = (at, node, candidate, term) => event(at, node, "ballot", `votes for n${candidate} in term ${term}`, { term, others: [host(candidate)] });

  /** The log of each node: the term of each entry. */
  const logs = new Map(NODES.map((id) => [id, []]));
  let [leader, term, elected, cut, down] = [1, 1, 0, new Set(), new Set()];
  const reaches = (id, at) => !down.has(id) && !cut.has(id) && !(id === 5 && at > 8_300 && at < 8_700);

  /** An entry from `from` on its way into the logs of `others`. Only a majority commits it. */
  function append(at, from, others, entryTerm, text, records = [], membership) {
    const index = logs.get(from).length;
    const id = { index, term: entryTerm };
    const nodes = [from, ...others];
    const isCommitted = nodes.length > NODES.length / 2;
    logs.get(from).push(entryTerm);
    nodes.forEach((node, i) => {
      const arrives = at + (i && 2 + i * 0.4);
      // A node that was away gets the missing entries, too.
      logs.set(node, [...logs.get(from)]);
      event(arrives, node, "append", `has entries up to ${entryTerm}.${index} in its log`, id);
      if (membership) event(arrives, node, "membership", membership, id);
      event(arrives + 1, node, "sync", `has entries up to ${entryTerm}.${index} on its disk`, id);
      if (i) messages.push({ sent: at, answered: arrives + 2.5, from: host(from), to: host(node), kind: "append", text: `entries up to ${index} → success` });
      if (!isCommitted) return;
      event(at + (i ? 9 : 5) + i * 0.3, node, "commit", `committed ${entryTerm}.${index}`, id);
      event(at + (i ? 10 : 6) + i * 0.3, node, "apply", `applied ${entryTerm}.${index}: ${text}`, id);
    });
    for (const lost of NODES.filter((node) => !nodes.includes(node) && !down.has(node))) {
      messages.push({ sent: at, answered: null, from: host(from), to: host(lost), kind: "append", text: `entries up to ${index}` });
    }
    const timestamp = 1_700_000_000 + at / 1_000;
    if (isCommitted && records.length) changes.push({ ...id, records: records.map(([name, fields]) => ({ type: "metadata", name, fields, timestamp })) });
    return isCommitted;
  }

  function elect(at, node, next, voters) {
    [leader, term, elected] = [node, next, at];
    role(at - 40, node, "candidate", next);
    ballot(at - 39, node, node, next);
    for (const voter of voters) {
      messages.push({ sent: at - 38, answered: at - 2, from: host(node), to: host(voter), kind: "vote", text: `term ${next} → granted` });
      event(at - 30 + voter, voter, "vote", `grants a vote: T${next}-N${node}`);
      ballot(at - 30 + voter, voter, node, next);
      role(at - 29 + voter, voter, "follower", next);
    }
    role(at, node, "leader", next);
  }

  const request = (begin, took, client, node, text, kind, outcome, offending = false) =>
    operations.push({ client, node: host(node), begin, end: kind === "unknown" ? null : begin + took, text, outcome, kind, offending });

  function* story() {
    for (const id of NODES) event(id * 3, id, "start", "starts");
    yield 300;
    elect(300, 1, 1, [2, 3, 4, 5]);
    append(310, 1, [2, 3, 4, 5], 1, "membership", [], "n1 n2 n3 n4 n5");
    yield 4_000;
    cut.add(1);
    event(4_000, 1, "network", "Alone: [(1, 2), (1, 3), (1, 4), (1, 5)] are cut", { others: NODES.map(host) });
    append(4_040, 1, [], 1, "never committed");
    append(4_400, 1, [], 1, "never committed");
    request(4_040, 0, "c1", 1, 'POST /create_topic {"name":"lost"}', "unknown", "no answer");
    yield 5_100;
    elect(5_100, 3, 2, [2, 4, 5]);
    yield 6_300;
    request(6_200, 9, "c3", 1, "GET /get_topic_by_name/late", "rejected", '404 Not Found "unknown_topic"', true);
    yield 7_000;
    cut.delete(1);
    event(7_000, 1, "heal", "Alone is healed", { others: NODES.map(host) });
    ballot(7_020, 1, 3, 2);
    role(7_021, 1, "follower", 2);
    const common = logs.get(1).findIndex((entry, i) => entry !== logs.get(3)[i]);
    event(7_022, 1, "truncate", `truncates its log from ${common}`, { index: common });
    logs.get(1).length = common;
    yield 8_000;
    down.add(4);
    event(8_000, 4, "crash", "loses power: LoseUnsynced");
    event(8_200, 3, "snapshot", "takes a snapshot");
    event(8_260, 3, "purge", "purges up to 12", { index: 12, term: 1 });
    event(8_300, 5, "pause", "is paused for 400 ms");
    event(8_700, 5, "resume", "continues");
    yield 9_000;
    event(9_000, 4, "start", "starts");
    event(9_010, 4, "note", "found a log, a vote and no snapshot");
    ballot(9_010, 4, 3, 2);
    logs.get(4).forEach((entry, index, log) => {
      if (log[index + 1] !== entry) event(9_010, 4, "append", `has entries up to ${entry}.${index} in its log`, { index, term: entry });
    });
    event(9_010, 4, "membership", "n1 n2 n3 n4 n5", { index: 0, term: 1 });
    event(9_010, 4, "sync", "found all entries on its disk", { index: logs.get(4).length - 1, term: logs.get(4).at(-1) });
    role(9_015, 4, "follower", 2);
    down.delete(4);
    yield 9_500;
    down.add(3);
    event(9_500, 3, "kill", "is killed");
    yield 9_950;
    elect(9_950, 2, 3, [1, 4, 5]);
    yield 12_000;
  }

  // Clients write regularly between the events of the story.
  let [at, topic] = [400, 0];
  for (const until of story()) {
    for (; at < until - 60; at += pause) {
      if (down.has(leader) || at < elected) continue;
      const [number, client] = [topic++, `c${(topic % 4) + 1}`];
      const isLate = at >= 6_100 && at < 6_100 + pause;
      const name = isLate ? "late" : `t${number}`;
      const others = NODES.filter((node) => node !== leader && reaches(node, at) && reaches(leader, at));
      const isCommitted = append(at, leader, others, term, `CreateTopic(${name}) → Ok`, written(number, name));
      const body = `POST /create_topic {"name":"${name}"}`;
      if (isCommitted) request(at - 2, 14, client, leader, body, "ok", '200 OK {"name":"TopicRecord"}', isLate);
      else request(at - 2, 0, client, leader, body, "unknown", "no answer");
      const [kind, outcome] = number % 7 ? ["ok", "200 OK"] : ["failed", '503 Service Unavailable "no_leader"'];
      if (number % 3 === 0) request(at + 30, 8, client, (number % 5) + 1, "GET /get_active_brokers", kind, outcome);
    }
  }
  const what = "linearizability of topic late: it was created, and a later read did not find it";
  event(12_000, null, "violation", what);
  return {
    scenario: "swarm", seed: 7, command: "cargo sim run --scenario swarm --seed 18446744073709551615",
    build: "c35aa2b, rustc 1.95.0, x86_64-unknown-linux-gnu",
    verdict: { kind: "safety", what }, nodes: NODES.map(host), millis: 12_000,
    events: events.sort((a, b) => a.at - b.at), messages: messages.sort((a, b) => a.sent - b.sent), messages_left_out: 0,
    changes, operations: operations.sort((a, b) => a.begin - b.begin),
  };
}

/** The report as `sim/engine/report/mod.rs` writes it. */
export function render(template, recording, seed = "18446744073709551615") {
  const json = JSON.stringify(recording).replaceAll("<", "\\u003c");
  return template.replace("{{seed}}", seed).replace("{{recording}}", () => json);
}

if (process.argv[1] === new URL(import.meta.url).pathname) {
  const { REPORT } = await import("../build.mjs");
  writeFileSync(process.argv[2], render(readFileSync(REPORT, "utf8"), recording()));
}
