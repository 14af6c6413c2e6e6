// The records of the metadata, as the HTTP API and the recordings of simulated runs contain them.

export interface Broker {
  internalUUID: string;
  brokerId: number;
  brokerHost: string;
  brokerPort: string;
  brokerStatus: string;
  rackId: string;
  epoch: number;
  sessionTimeoutMs: number | null;
  inControlledShutdown: boolean;
  logDirs?: string[];
  cordonedLogDirs?: string[];
}

export interface Topic {
  topicUUID: string;
  name: string;
}

export interface Partition {
  partitionId: number;
  topicUUID: string;
  replicas: number[];
  ISR: number[];
  removingReplicas: number[];
  addingReplicas: number[];
  leader: string;
  partitionEpoch: number;
  leaderEpoch: number;
  recovering: boolean;
  eligibleLeaderReplicas?: number[];
  lastKnownLeader?: number;
  /** Only in the lists of the HTTP API. */
  belowMinIsr?: boolean;
}

export interface Producer {
  brokerId: string;
  brokerEpoch: number;
  producerId: number;
}

export interface ProducerBlock {
  brokerId: string;
  brokerEpoch: number;
  firstProducerId: number;
  nextProducerId: number;
}

export interface Envelope<F = Record<string, unknown>> {
  type: "metadata";
  name: string;
  fields: F;
  timestamp: number;
}
