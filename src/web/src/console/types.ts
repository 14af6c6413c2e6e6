// The parts of the HTTP API that the console reads. `/openapi.json` of a node describes all of it.

import type { Role } from "../shared/lanes";
import type { Broker, Envelope, Partition, Producer, ProducerBlock, Topic } from "../shared/records";

export interface Version {
  format: number;
  machine: number;
}

export interface Member {
  id: number;
  raft: string;
  http: string;
  role: Role;
  voter: boolean;
  /** Whether it has no vote until it is promoted. Any other member without a vote is catching up. */
  nonVoter?: boolean;
  matched: number | null;
  unreachable?: unknown;
  versions?: { oldest: Version; newest: Version };
}

export interface Status {
  clusterId: string | null;
  node: number;
  leader: number | null;
  leaderSince: number | null;
  term: number;
  votedFor: number | null;
  committed: number;
  applied: number;
  snapshot: number;
  version: string;
  activeVersion?: Version;
  problems?: string[];
  warnings?: string[];
  nodes: Member[];
}

export interface BrokerWork {
  brokerId: number;
  leads: number;
  inSync: number;
  silentMs: number | null;
}

export interface Config {
  name: string;
  value: string | null;
  source: string;
  type: string;
  default: string | null;
  isSensitive: boolean;
  documentation: string;
  /** Whether `value` is only a default, which a broker's file may override. */
  fileMayOverride?: boolean;
  /** Why the cluster refuses every new value over HTTP. */
  setRefusal?: string;
  resetRefusal?: string;
}

export interface Lists {
  offset: number;
  next?: string | number;
  records: {
    RegisterBrokerRecord?: Envelope<Broker>[];
    TopicRecord?: Envelope<Topic>[];
    PartitionRecord?: Envelope<Partition>[];
    ProducerIdsRecord?: Envelope<Producer>[];
    ProducerIdBlockRecord?: Envelope<ProducerBlock>[];
  };
}

export interface Caller {
  name: string;
  role: string;
  /** Whether the node checks tokens at all. */
  authenticates: boolean;
}

export interface ClusterHealth {
  brokers: number;
  fencedBrokers: number[];
  topics: number;
  partitions: number;
  offline: number;
  /** `underReplicated` includes these. */
  belowMinIsr?: number;
  /** The minimum that the count assumes, because the cluster stores no default. */
  assumedMinIsr?: number;
  underReplicated: number;
  unbalanced: number;
  moving: number;
  awaitedBrokers?: number[];
  problems?: { kind: string; message: string }[];
  warnings?: Warning[];
  migration?: Migration;
}

export interface Warning {
  kind: string;
  brokers: number[];
  message: string;
}

export interface DiskList {
  directories: { brokerId: number; path: string; failed: boolean; totalBytes: number; usableBytes: number }[];
}

export interface Migration {
  phase: string;
  endOffset: number;
  lag: number | null;
  behindMs: number | null;
  setback: string | null;
  kafkaLeader: number | null;
  controllers: { id: number; address: string; running: boolean | null; neededBy: number[]; assumedFor: number[] }[];
}

export interface Feature {
  name: string;
  featureLevel: number;
  max: number;
}

export interface KafkaStatus {
  migration?: Migration;
  clusterId: string | null;
  controllers: { node: number; id: number; host: string; port: string }[];
  registeredControllers?: { id: number; listeners: { host: string; port: string }[] }[];
}

export interface DelegationToken {
  id: string;
  owner: string;
  renewers: string[];
  expiresMs: number;
}

export interface PlannedMove {
  topic: string;
  topicUUID: string;
  partitionId: number;
  replicas: number[];
  target: number[];
}

export interface Plan {
  moves: PlannedMove[];
  stuck: { topic: string; partitionId: number; reason: string }[];
  /** The pairs are the numbers now and after the plan. */
  brokers: { brokerId: number; rackId: string | null; replicas: [number, number]; leaders: [number, number]; bytes?: [number, number]; roomBytes?: number }[];
  /** The whole plan. The lists contain only its beginning. */
  total: { moves: number; copies: number; stuck: number; belowMinIsr: number; fewerRacks?: number; bytes?: number };
  sizesNote?: string;
}

export interface Job {
  id: number;
  kind: "drain" | "rebalance" | "replicate";
  scope?: "down_broker" | "failed_directory" | "full_disk" | "racks";
  /** The reason why the leader has started it by itself. */
  cause?: string;
  fewerRacks?: number;
  brokers: number[];
  topic: string | null;
  replicationFactor: number | null;
  state: "running" | "paused" | "done" | "cancelled" | "failed";
  maxMoves: number;
  throttle: number | null;
  started: number;
  ended: number | null;
  done: number;
  moving: number;
  /** `null` before the first plan. */
  waiting: number | null;
  stuck: number;
  bytesDone: number | null;
  bytesTotal: number | null;
  reason: string | null;
  /** Whether the job needs an operator. */
  blocked: boolean;
}

export interface JobList {
  jobs: Job[];
  cordonedBrokers: number[];
  healing?: boolean;
}

export interface ElectionPlan {
  offset: number;
  partitions: { leader: number | null; guessed: boolean; detail: string }[];
}

export interface RepairPlan {
  guessed?: number;
  offset: number;
  someLost: number;
  allLost: number;
  left: number;
  internal: number;
  partitions: { topic: string; partitionId: number; loss: "some" | "all" | null; detail: string }[];
}

export interface StopAnswer {
  canStop: boolean;
  offline: number;
  belowMinIsr: number;
  unavoidable: number;
  partitions: { topic: string; partitionId: number; effect: string; replicas: number[]; remaining: number[]; minIsr: number; unavoidable: boolean }[];
  silentBrokers: number[];
  warnings: string[];
}

export interface GuardRails {
  minReplicationFactor: number | null;
  maxPartitions: number | null;
  protectedTopics: string[];
}

export interface HistoryEntry {
  id: number;
  timestamp: number;
  caller: string | null;
  address: string | null;
  via: string;
  action: string;
  kind: string;
  name: string;
  changes: { field: string; before: string | null; after: string | null }[];
  omittedChanges: number;
  partitions: number;
  uncleanElections: number;
}

export interface HistoryPage {
  entries: HistoryEntry[];
  next: number | null;
  completeSince: number | null;
}

/** One term, as one node has seen it. */
export interface TermSeen {
  term: number;
  votedFor: number | null;
  leader: number | null;
  began: number;
  ended: number | null;
}

/** An error of the API (RFC 9457). */
export interface Problem {
  code: string;
  detail: string;
  status: number;
}
