import java.util.ArrayList;
import java.util.Collections;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Random;
import java.util.TreeMap;
import java.util.function.Supplier;
import java.util.stream.Stream;
import org.apache.kafka.common.Uuid;
import org.apache.kafka.common.message.*;
import org.apache.kafka.common.protocol.ApiMessage;
import org.apache.kafka.image.MetadataImage;
import org.apache.kafka.metadata.PartitionRegistration;

/**
 * Draws one request from a seed, with the topic ids and broker epochs of one controller. It avoids
 * the differences that docs/kafka/differences.md lists.
 */
class Requests {
  record Request(ApiMessage body, int version, boolean isForwarded) {
    Request(ApiMessage body, int version) {
      this(body, version, false);
    }
  }

  static final List<String> FEATURES =
      List.of("metadata", "group", "transaction", "share", "streams", "eligible.leader.replicas");

  final Random random;
  final MetadataImage image;
  final String clusterId;

  Requests(long seed, MetadataImage image, String clusterId) {
    this.random = new Random(seed);
    this.image = image;
    this.clusterId = clusterId;
  }

  Request draw() {
    return recovery().orElseGet(this::anyRequest);
  }

  /**
   * The report of an unclean leader during a move, which a real broker sends immediately. Without
   * it, Kafka completes such a move with the next change of any kind, and YAKt waits.
   */
  Optional<Request> recovery() {
    for (var topic : new TreeMap<>(Map.copyOf(image.topics().topicsByName())).values()) {
      for (var entry : new TreeMap<>(topic.partitions()).entrySet()) {
        var known = entry.getValue();
        boolean moves = known.addingReplicas.length + known.removingReplicas.length > 0;
        if (moves && known.leader >= 0 && known.leaderRecoveryState.value() == 1) {
          var change =
              new AlterPartitionRequestData.PartitionData()
                  .setPartitionIndex(entry.getKey())
                  .setLeaderEpoch(known.leaderEpoch)
                  .setPartitionEpoch(known.partitionEpoch)
                  .setNewIsr(List.of(known.leader));
          return Optional.of(isrRequest(known.leader, topic.name(), change, 2));
        }
      }
    }
    return Optional.empty();
  }

  Request anyRequest() {
    return switch (random.nextInt(24)) {
      case 0, 1 -> register();
      case 2, 3, 4, 5 -> heartbeat();
      case 6, 7, 8 -> createTopics();
      case 9 -> deleteTopics();
      case 10 -> createPartitions();
      case 11, 12, 13, 14 -> alterPartition();
      case 15 -> elect();
      case 16, 17 -> reassign();
      case 18, 19 -> editConfigs();
      case 20 -> assign();
      default -> rarely();
    };
  }

  Request rarely() {
    int broker = broker();
    return switch (random.nextInt(8)) {
      case 0 -> new Request(new UnregisterBrokerRequestData().setBrokerId(broker), 0);
      case 1 ->
          new Request(
              new AllocateProducerIdsRequestData()
                  .setBrokerId(broker)
                  .setBrokerEpoch(epoch(broker)),
              0);
      case 2 ->
          new Request(
              new ListPartitionReassignmentsRequestData()
                  .setTopics(
                      oneIn(2)
                          ? null
                          : some(
                                  () ->
                                      new ListPartitionReassignmentsRequestData
                                              .ListPartitionReassignmentsTopics()
                                          .setName(topic())
                                          .setPartitionIndexes(List.of(0, 1, 7)))
                              .stream()
                              .distinct()
                              .toList()),
              0);
      case 3, 4 -> replaceConfigs();
        // YAKt allows every downgrade before the first broker.
      default -> image.cluster().brokers().isEmpty() ? register() : updateFeatures();
    };
  }

  boolean oneIn(int n) {
    return random.nextInt(n) == 0;
  }

  @SafeVarargs
  final <T> T any(T... choices) {
    return choices[random.nextInt(choices.length)];
  }

  <T> List<T> some(Supplier<T> item) {
    return Stream.generate(item).limit(oneIn(4) ? 2 : 1).toList();
  }

  int version(int min, int max) {
    return min + random.nextInt(max - min + 1);
  }

  int broker() {
    return oneIn(30) ? any(-1, 9) : 1 + random.nextInt(4);
  }

  long epoch(int broker) {
    boolean isWrong = oneIn(25);
    var known = image.cluster().broker(broker);
    return known == null || isWrong ? 0 : known.epoch();
  }

  Uuid directory(int broker) {
    return new Uuid(broker + 10, random.nextInt(2));
  }

  String topic() {
    return oneIn(25) ? any("", "..", "a b", "x".repeat(250)) : any("a", "b", "c", "d", "e.f");
  }

  Uuid topicId(String name) {
    var topic = image.topics().getTopic(name);
    return topic == null ? new Uuid(7, name.hashCode()) : topic.id();
  }

  int index() {
    return oneIn(15) ? any(-1, 9) : random.nextInt(2);
  }

  PartitionRegistration partition(String topic, int index) {
    return image.topics().getPartition(topicId(topic), index);
  }

  List<Integer> replicas(int count) {
    var all = new ArrayList<>(List.of(1, 2, 3, 4));
    Collections.shuffle(all, random);
    return oneIn(20) ? any(List.of(), List.of(1, 1), List.of(9)) : all.subList(0, count);
  }

  Request register() {
    int id = 1 + random.nextInt(4);
    var request =
        new BrokerRegistrationRequestData()
            .setBrokerId(id)
            .setClusterId(oneIn(20) ? "other" : clusterId)
            .setRack(any(null, "rack"));
    var known = image.cluster().broker(id);
    // A repeated registration keeps the cordons in YAKt.
    if (known != null && known.cordonedDirectories() != null) {
      return heartbeat();
    }
    var fresh = new Uuid(random.nextLong(), random.nextLong());
    // A new process may replace a live one only after a timeout, which this test never awaits.
    request.setIncarnationId(known == null ? fresh : known.incarnationId());
    var directories =
        id % 2 == 0
            ? List.of(new Uuid(id + 10, 0), new Uuid(id + 10, 1))
            : List.of(new Uuid(id + 10, 0));
    request.setLogDirs(known == null ? directories : known.directories());
    if (oneIn(15)) {
      request.setLogDirs(any(List.of(), List.of(new Uuid(0, 5)), List.of(fresh, fresh)));
    }
    request
        .listeners()
        .add(
            new BrokerRegistrationRequestData.Listener()
                .setName("MAIN")
                .setHost("host")
                .setPort(9000 + random.nextInt(2))
                .setSecurityProtocol((short) random.nextInt(4)));
    int newest = oneIn(12) ? any(24, 29) : 33;
    for (String name : Stream.concat(FEATURES.stream(), Stream.of("kraft")).toList()) {
      boolean isMain = name.equals("metadata");
      request
          .features()
          .add(
              new BrokerRegistrationRequestData.Feature()
                  .setName(name + ".version")
                  .setMinSupportedVersion((short) (isMain ? 7 : 0))
                  .setMaxSupportedVersion((short) (isMain ? newest : 2)));
    }
    return new Request(request, 4);
  }

  Request heartbeat() {
    int id = broker();
    var request =
        new BrokerHeartbeatRequestData()
            .setBrokerId(id)
            .setBrokerEpoch(epoch(id))
            .setCurrentMetadataOffset(oneIn(10) ? -1 : image.offset());
    if (oneIn(40) && id % 2 == 0) {
      return new Request(
          request.setOfflineLogDirs(List.of(new Uuid(id + 10, 1))).setWantFence(isFenced(id)), 1);
    }
    int version = version(0, 2);
    if (version == 2 && !oneIn(4)) {
      request.setCordonedLogDirs(oneIn(3) ? some(() -> directory(id)) : List.of());
    }
    return new Request(request.setWantFence(oneIn(4)), version);
  }

  boolean isFenced(int id) {
    var known = image.cluster().broker(id);
    return known == null || known.fenced();
  }

  String[] topicConfig() {
    return any(
            "retention.ms=1000",
            "retention.ms=soon",
            "retention.ms=-2",
            "cleanup.policy=compact",
            "cleanup.policy=delete",
            "cleanup.policy=other",
            "min.insync.replicas=2",
            "min.insync.replicas=3",
            "min.insync.replicas=0",
            "remote.storage.enable=true",
            "max.decompressed.message.bytes=1000",
            "remote.copy.lag.ms=-2",
            "compression.type=zstd",
            "segment.bytes=5",
            "max.compaction.lag.ms=10",
            "min.compaction.lag.ms=20",
            "no.such.config=1")
        .split("=");
  }

  Request createTopics() {
    var request = new CreateTopicsRequestData().setValidateOnly(oneIn(4));
    for (var name : some(this::topic)) {
      var topic =
          new CreateTopicsRequestData.CreatableTopic()
              .setName(oneIn(30) ? "__cluster_metadata" : name);
      // Each controller places replicas in its own way, so only a check may leave them open.
      if (request.validateOnly()) {
        topic
            .setNumPartitions(any(-2, -1, 0, 3, 3, 3, 10_001))
            .setReplicationFactor((short) (int) any(-2, -1, 0, 1, 2, 2, 9));
        topic.setName(oneIn(5) ? "e_f" : topic.name());
      } else {
        topic.setNumPartitions(oneIn(30) ? 2 : -1).setReplicationFactor((short) -1);
        int count = 1 + random.nextInt(3);
        for (int index : oneIn(20) ? List.of(0, 2) : List.of(1, 0)) {
          topic
              .assignments()
              .add(
                  new CreateTopicsRequestData.CreatableReplicaAssignment()
                      .setPartitionIndex(index)
                      .setBrokerIds(replicas(count)));
        }
      }
      if (oneIn(3)) {
        var config = topicConfig();
        topic
            .configs()
            .add(
                new CreateTopicsRequestData.CreatableTopicConfig()
                    .setName(config[0])
                    .setValue(oneIn(15) ? null : config[1]));
      }
      request.topics().add(topic);
    }
    return new Request(request, version(2, 7));
  }

  Request deleteTopics() {
    var request = new DeleteTopicsRequestData().setTimeoutMs(60_000);
    if (oneIn(2)) {
      return new Request(request.setTopicNames(some(this::topic)), version(1, 5));
    }
    return new Request(
        request.setTopics(
            some(
                () -> {
                  var name = topic();
                  var topic = new DeleteTopicsRequestData.DeleteTopicState();
                  return oneIn(2)
                      ? topic.setName(name)
                      : topic.setTopicId(topicId(name)).setName(oneIn(10) ? name : null);
                })),
        6);
  }

  Request createPartitions() {
    var request = new CreatePartitionsRequestData().setValidateOnly(oneIn(3)).setTimeoutMs(60_000);
    for (var name : some(this::topic)) {
      var first = partition(name, 0);
      // Kafka takes the replication factor from an arbitrary partition.
      if (first != null
          && image.topics().getTopic(name).partitions().values().stream()
              .anyMatch(
                  it ->
                      it.removingReplicas.length > 0
                          || it.replicas.length != first.replicas.length)) {
        continue;
      }
      var ids = replicas(first == null || oneIn(8) ? 2 : first.replicas.length);
      var lists =
          List.of(new CreatePartitionsRequestData.CreatePartitionsAssignment().setBrokerIds(ids));
      request
          .topics()
          .add(
              new CreatePartitionsRequestData.CreatePartitionsTopic()
                  .setName(name)
                  .setCount(any(0, 2, 3, 3, 3, 4))
                  .setAssignments(request.validateOnly() ? null : lists));
    }
    return new Request(request, version(0, 3));
  }

  Request alterPartition() {
    String name = topic();
    int index = index(), version = version(2, 3);
    var known = partition(name, index);
    int sender = known == null || known.leader < 0 || oneIn(15) ? broker() : known.leader;
    var isr =
        new ArrayList<Integer>(
            known == null || oneIn(10) ? replicas(2) : Controller.sorted(known.replicas));
    if (known != null && isr.equals(Controller.sorted(known.replicas))) {
      isr.removeIf(id -> id != sender && oneIn(4));
    }
    // Only Kafka lets a replica with a failed directory enter the ISR.
    if (known != null) {
      isr.removeIf(id -> !Controller.sorted(known.isr).contains(id) && isOffline(known, id));
    }
    // The controllers order an ISR differently, and count another order as a change.
    if (known != null && isr.stream().sorted().toList().equals(Controller.sorted(known.isr))) {
      isr = new ArrayList<>(List.of(sender));
    }
    var change =
        new AlterPartitionRequestData.PartitionData()
            .setPartitionIndex(index)
            .setLeaderEpoch(
                known == null ? 0 : Math.max(0, known.leaderEpoch + (oneIn(10) ? any(-1, 1) : 0)))
            .setPartitionEpoch(
                known == null
                    ? 0
                    : Math.max(0, known.partitionEpoch + (oneIn(10) ? any(-1, 1) : 0)))
            .setLeaderRecoveryState((byte) (oneIn(15) ? 1 : 0));
    long wrong = oneIn(10) ? 1 : 0;
    if (version == 2) {
      change.setNewIsr(isr);
    } else {
      change.setNewIsrWithEpochs(
          isr.stream()
              .map(
                  id -> {
                    var broker = image.cluster().broker(id);
                    return new AlterPartitionRequestData.BrokerState()
                        .setBrokerId(id)
                        .setBrokerEpoch(broker == null ? -1 : broker.epoch() + wrong);
                  })
              .toList());
    }
    return isrRequest(sender, name, change, version);
  }

  boolean isOffline(PartitionRegistration partition, int id) {
    var broker = image.cluster().broker(id);
    return broker != null
        && Controller.sorted(partition.replicas).contains(id)
        && !broker.hasOnlineDir(partition.directory(id));
  }

  Request isrRequest(
      int sender, String name, AlterPartitionRequestData.PartitionData change, int version) {
    var topic =
        new AlterPartitionRequestData.TopicData()
            .setTopicId(topicId(name))
            .setPartitions(List.of(change));
    return new Request(
        new AlterPartitionRequestData()
            .setBrokerId(sender)
            .setBrokerEpoch(epoch(sender))
            .setTopics(List.of(topic)),
        version);
  }

  Request elect() {
    var request = new ElectLeadersRequestData().setElectionType((byte) random.nextInt(2));
    if (oneIn(3)) {
      return new Request(request.setTopicPartitions(null), version(1, 2));
    }
    request
        .topicPartitions()
        .add(
            new ElectLeadersRequestData.TopicPartitions()
                .setTopic(topic())
                .setPartitions(List.of(index(), 2)));
    return new Request(request, version(1, 2));
  }

  /** Only Kafka ends or cancels a move if no replica that would lead has its directory. */
  boolean keepsOnlyLost(PartitionRegistration partition, List<Integer> target) {
    var heirs =
        new ArrayList<>(Controller.sorted(target == null ? partition.replicas : partition.isr));
    if (target == null) {
      heirs.removeAll(Controller.sorted(partition.addingReplicas));
    } else {
      heirs.retainAll(target);
    }
    return !heirs.isEmpty()
        && heirs.stream()
            .allMatch(id -> image.cluster().broker(id) == null || isOffline(partition, id));
  }

  Request reassign() {
    String name = topic();
    int index = index();
    var known = partition(name, index);
    var target = oneIn(8) ? null : replicas(1 + random.nextInt(3));
    if (known != null && known.addingReplicas.length + known.removingReplicas.length > 0) {
      // A new target and a cancel differ on purpose, unless only one order of the replicas is
      // possible.
      if (known.replicas.length - known.addingReplicas.length > 1) {
        return alterPartition();
      }
      target = null;
    }
    if (known != null && keepsOnlyLost(known, target)) {
      return alterPartition();
    }
    var move =
        new AlterPartitionReassignmentsRequestData.ReassignablePartition()
            .setPartitionIndex(index)
            .setReplicas(target);
    var topic =
        new AlterPartitionReassignmentsRequestData.ReassignableTopic()
            .setName(name)
            .setPartitions(List.of(move));
    boolean allows = !oneIn(4);
    var request =
        new AlterPartitionReassignmentsRequestData()
            .setTopics(List.of(topic))
            .setAllowReplicationFactorChange(allows);
    return new Request(request, allows ? version(0, 1) : 1);
  }

  Request assign() {
    int id = broker();
    var partitions =
        List.of(new AssignReplicasToDirsRequestData.PartitionData().setPartitionIndex(index()));
    String name = topic();
    var topic =
        new AssignReplicasToDirsRequestData.TopicData()
            .setTopicId(topicId(name))
            .setPartitions(partitions);
    var directory = directory(id);
    var known = image.cluster().broker(id);
    // Kafka writes two records for a replica in a failed directory, so its partition epoch differs.
    if (known != null && !known.hasOnlineDir(directory)) {
      directory = known.directories().get(0);
    }
    var assigned =
        new AssignReplicasToDirsRequestData.DirectoryData()
            .setId(directory)
            .setTopics(List.of(topic));
    return new Request(
        new AssignReplicasToDirsRequestData()
            .setBrokerId(id)
            .setBrokerEpoch(epoch(id))
            .setDirectories(List.of(assigned)),
        0);
  }

  record Resource(byte type, String name, Supplier<String[]> config) {}

  Resource brokers(boolean isForwarded) {
    // Only a broker may set or delete the configs of broker 2.
    var name = any("", "", "1", isForwarded ? "2" : "3", "9", "x");
    boolean exists =
        name.isEmpty()
            || !name.equals("x") && image.cluster().broker(Integer.parseInt(name)) != null;
    return new Resource((byte) 4, name, () -> brokerConfig(exists, name.equals("2")));
  }

  String[] brokerConfig(boolean exists, boolean needsBroker) {
    // YAKt reports an unknown broker before a forbidden value, and deletes its stored values.
    if (!exists) {
      return "follower.replication.throttled.rate=1000".split("=");
    }
    if (needsBroker && oneIn(2)) {
      return any("log.cleaner.threads=2", "listener.name.main.ssl.keystore.location=/a").split("=");
    }
    return (oneIn(2) ? "min.insync.replicas=2" : "leader.replication.throttled.rate=1000")
        .split("=");
  }

  Resource resource(boolean isForwarded) {
    return switch (random.nextInt(6)) {
      case 0 -> brokers(isForwarded);
      case 1 ->
          new Resource(
              (byte) 32,
              any("readers", "other readers", ""),
              () ->
                  any(
                          "consumer.session.timeout.ms=50000",
                          "consumer.session.timeout.ms=0",
                          "consumer.session.timeout.ms=70000",
                          "streams.num.standby.replicas=3",
                          "share.auto.offset.reset=earliest",
                          "share.auto.offset.reset=by_duration:PT1H",
                          "share.auto.offset.reset=first",
                          "no.such.config=1")
                      .split("="));
      case 2 ->
          new Resource(
              (byte) 16,
              any("all", ""),
              () ->
                  any(
                          "interval.ms=5000",
                          "interval.ms=5",
                          "metrics=a",
                          "metrics=b",
                          "match=client_id=a.*",
                          "match=colour=red",
                          "no.such.config=1")
                      .split("=", 2));
      default -> new Resource((byte) 2, topic(), this::topicConfig);
    };
  }

  Request editConfigs() {
    var request = new IncrementalAlterConfigsRequestData().setValidateOnly(oneIn(6));
    boolean isForwarded = oneIn(2);
    var resource = resource(isForwarded);
    var edited =
        new IncrementalAlterConfigsRequestData.AlterConfigsResource()
            .setResourceType(resource.type)
            .setResourceName(resource.name);
    for (var config : some(resource.config)) {
      // Kafka cannot append to the lists of a subscription, and checks an append before the name.
      boolean isTopic = resource.type == 2 && resource.name.length() == 1;
      byte operation = (byte) (isTopic ? any(0, 0, 0, 1, 2) : any(0, 0, 1)).intValue();
      edited
          .configs()
          .add(
              new IncrementalAlterConfigsRequestData.AlterableConfig()
                  .setName(config[0])
                  .setValue(config[1])
                  .setConfigOperation(operation));
    }
    request.resources().add(edited);
    return new Request(request, version(0, 1), isForwarded);
  }

  Request replaceConfigs() {
    var request = new AlterConfigsRequestData().setValidateOnly(oneIn(6));
    boolean isForwarded = oneIn(2);
    var resource = resource(isForwarded);
    var whole =
        new AlterConfigsRequestData.AlterConfigsResource()
            .setResourceType(resource.type)
            .setResourceName(resource.name);
    for (var config : some(resource.config)) {
      whole
          .configs()
          .add(
              new AlterConfigsRequestData.AlterableConfig().setName(config[0]).setValue(config[1]));
    }
    request.resources().add(whole);
    return new Request(request, version(0, 2), isForwarded);
  }

  Request updateFeatures() {
    var request = new UpdateFeaturesRequestData().setValidateOnly(oneIn(4));
    int present = image.features().metadataVersionOrThrow().featureLevel();
    Supplier<String> known =
        () ->
            oneIn(3)
                ? any("metadata", "eligible.leader.replicas")
                : FEATURES.get(random.nextInt(FEATURES.size()));
    for (var name : some(() -> oneIn(12) ? "other" : known.get())) {
      int near = Math.max(21, present + version(-2, 3));
      int level =
          name.equals("metadata") ? any(0, 99, near, near, near, near) : any(-1, 0, 1, 1, 1, 2);
      request
          .featureUpdates()
          .add(
              new UpdateFeaturesRequestData.FeatureUpdateKey()
                  .setFeature(name + ".version")
                  .setMaxVersionLevel((short) level)
                  .setUpgradeType((byte) (int) any(1, 1, 1, 1, 2, 3)));
    }
    return new Request(request, version(1, 2));
  }
}
