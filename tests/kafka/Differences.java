import java.util.Arrays;
import java.util.HashSet;
import java.util.List;
import java.util.Optional;
import java.util.Set;
import java.util.stream.IntStream;
import org.apache.kafka.common.DirectoryId;
import org.apache.kafka.common.ElectionType;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.Uuid;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.message.AlterPartitionReassignmentsRequestData;
import org.apache.kafka.common.message.AlterPartitionReassignmentsResponseData;
import org.apache.kafka.common.message.BrokerHeartbeatRequestData;
import org.apache.kafka.common.message.BrokerRegistrationRequestData;
import org.apache.kafka.common.message.ElectLeadersRequestData;
import org.apache.kafka.common.message.ElectLeadersResponseData;
import org.apache.kafka.common.message.UnregisterBrokerRequestData;
import org.apache.kafka.common.message.UpdateFeaturesRequestData;
import org.apache.kafka.common.protocol.ApiMessage;
import org.apache.kafka.common.protocol.Errors;
import org.apache.kafka.image.MetadataImage;
import org.apache.kafka.metadata.PartitionRegistration;
import org.apache.kafka.metadata.Replicas;

/**
 * The changes of a partition in which YAKt differs on purpose: see docs/kafka/differences.md. Its
 * reasons come only from Kafka's metadata.
 */
class Differences {
  /** The brokers that have ever lost a directory. */
  private final Set<Integer> damaged = new HashSet<>();

  /** The brokers that left an ELR by a change of the minimum. */
  private final Set<Integer> cleared = new HashSet<>();

  /** The directories of the partitions that were deleted with an empty ISR. */
  private final Set<Uuid> orphaned = new HashSet<>();

  /** Whether the last request could change the minimum ISR. */
  private boolean isSetting;

  /** The broker that the last request has registered after a crash, or -1. */
  private int crashed = -1;

  /** Whether the last request was a reassignment. */
  private boolean isMove;

  private MetadataImage before = MetadataImage.EMPTY;
  private MetadataImage after = MetadataImage.EMPTY;

  /**
   * Kafka 4.4.0 keeps a cleared ELR in an index. If that topic is deleted, the controller fails
   * when the broker leaves or returns. It fails likewise when an orphaned directory goes offline.
   */
  boolean breaksKafka(ApiMessage request) {
    if (request instanceof BrokerHeartbeatRequestData it) {
      return it.offlineLogDirs().stream().anyMatch(orphaned::contains);
    }
    if (request instanceof BrokerRegistrationRequestData it) {
      return cleared.contains(it.brokerId()) && after.cluster().broker(it.brokerId()) == null;
    }
    return request instanceof UnregisterBrokerRequestData it && cleared.contains(it.brokerId());
  }

  /** Whether YAKt would ask for a stored minimum first, where Kafka stores that of its own file. */
  boolean needsMinimum(ApiMessage request) {
    var defaults = new ConfigResource(ConfigResource.Type.BROKER, "");
    return request instanceof UpdateFeaturesRequestData it
        && it.featureUpdates().stream()
            .anyMatch(
                update -> update.feature().startsWith("eligible") && update.maxVersionLevel() > 0)
        && !after.configs().configMapForResource(defaults).containsKey("min.insync.replicas");
  }

  /** Takes the metadata after the next request. */
  void advance(ApiMessage request, MetadataImage image) {
    before = after;
    after = image;
    isSetting = request.getClass().getSimpleName().matches(".*(Configs|Features).*");
    isMove = request instanceof AlterPartitionReassignmentsRequestData;
    crashed = -1;
    if (request instanceof BrokerRegistrationRequestData it) {
      var was = before.cluster().broker(it.brokerId());
      var is = after.cluster().broker(it.brokerId());
      boolean isNew =
          is != null && (was == null || !was.incarnationId().equals(is.incarnationId()));
      if (isNew && (was == null || was.epoch() != it.previousBrokerEpoch())) {
        crashed = it.brokerId();
      }
    }
    if (isSetting) {
      for (var topic : after.topics().topicsById().values()) {
        topic
            .partitions()
            .forEach(
                (index, is) -> {
                  if (is.elr.length == 0) {
                    cleared.addAll(
                        Replicas.toList(before.topics().getPartition(topic.id(), index).elr));
                  }
                });
      }
    }
    for (var topic : before.topics().topicsById().values()) {
      for (var was : topic.partitions().values()) {
        if (was.isr.length == 0 && after.topics().getTopic(topic.id()) == null) {
          orphaned.addAll(List.of(was.directories));
        }
      }
    }
    for (var broker : before.cluster().brokers().values()) {
      var now = after.cluster().broker(broker.id());
      if (now != null && !now.directories().containsAll(broker.directories())) {
        damaged.add(broker.id());
      }
    }
  }

  /** The reason why the last request may have had another effect on a partition. */
  Optional<String> reason(TopicPartition name) {
    PartitionRegistration was = find(before, name), is = find(after, name);
    if (was == null || is == null) {
      return Optional.empty();
    }
    if (reducesOffline(name)) {
      return Optional.of("a move deletes the other copies of an offline partition");
    }
    if (!Replicas.contains(Replicas.toList(is.replicas), is.elr)
        || !Replicas.contains(Replicas.toList(is.replicas), is.lastKnownElr)) {
      return Optional.of("a former replica stays eligible");
    }
    if (!after.features().isElrEnabled() && was.elr.length + was.lastKnownElr.length > 0) {
      return Optional.of("eligible replicas remain without the feature");
    }
    if (isSetting && is.isr.length == 0 && is.elr.length + is.lastKnownElr.length == 0) {
      return Optional.of("a new minimum ends the claims to a partition without an ISR");
    }
    boolean commitsAlone = find(after, new TopicPartition(name.topic(), 0)).replicas.length == 1;
    if (commitsAlone && is.elr.length > 0 && Replicas.contains(was.elr, is.leader)) {
      return Optional.of("replicas stay eligible beside an elected one that reaches the minimum");
    }
    if (was.leader < 0 && was.isr.length == 1 && is.isr.length == 0) {
      return Optional.of("a last member from before the feature leaves the ISR");
    }
    if (!after.features().isElrEnabled() && is.isr.length == 1 && is.isr[0] == crashed) {
      return Optional.of("a last member stays in the ISR after its crash");
    }
    boolean hasAdded =
        was.isr.length == 1 && Replicas.contains(Replicas.toList(was.isr), was.addingReplicas);
    if (hasAdded && moves(was) && !moves(is) && is.isr.length <= 1) {
      return Optional.of("a move ends without a report of the elected leader");
    }
    boolean isUnclean = is.leader != was.leader && is.leaderRecoveryState.value() == 1;
    boolean isComplete =
        is.leader < 0
            || Replicas.contains(was.isr, is.leader)
            || Replicas.contains(was.elr, is.leader);
    if (isUnclean && is.replicas.length > 1 && !isComplete) {
      return Optional.of("an unclean election waits for no comparison of logs");
    }
    if (IntStream.of(was.replicas).anyMatch(id -> isEmptied(id, was, is))) {
      return Optional.of("a replica in a new directory keeps its place");
    }
    return Optional.empty();
  }

  /**
   * Turns Kafka's answer for a partition with a {@link #reason} into the one that YAKt must give.
   * Kafka reports success for any change by an election, even if it has elected nobody. YAKt also
   * elects nobody while it waits for logs, which its own metadata shows.
   */
  void correctElection(
      ApiMessage request, ApiMessage answer, TopicPartition name, MetadataImage own) {
    if (request instanceof ElectLeadersRequestData election
        && answer instanceof ElectLeadersResponseData results
        && find(before, name).leader == find(own, name).leader) {
      var failure =
          election.electionType() == ElectionType.PREFERRED.value
              ? Errors.PREFERRED_LEADER_NOT_AVAILABLE
              : Errors.ELIGIBLE_LEADERS_NOT_AVAILABLE;
      results.replicaElectionResults().stream()
          .filter(topic -> topic.topic().equals(name.topic()))
          .flatMap(topic -> topic.partitionResult().stream())
          .filter(it -> it.partitionId() == name.partition() && it.errorCode() == 0)
          .forEach(it -> it.setErrorCode(failure.code()));
    }
  }

  /** Like {@link #correctElection}, for a move that YAKt has refused. */
  void correctMove(ApiMessage answer, TopicPartition name, MetadataImage own) {
    if (answer instanceof AlterPartitionReassignmentsResponseData results
        && reducesOffline(name)
        && Arrays.equals(find(before, name).replicas, find(own, name).replicas)) {
      results.responses().stream()
          .filter(topic -> topic.name().equals(name.topic()))
          .flatMap(topic -> topic.partitions().stream())
          .filter(it -> it.partitionIndex() == name.partition() && it.errorCode() == 0)
          .forEach(it -> it.setErrorCode(Errors.INVALID_REPLICA_ASSIGNMENT.code()));
    }
  }

  private boolean reducesOffline(TopicPartition name) {
    PartitionRegistration was = find(before, name), is = find(after, name);
    return isMove
        && is.leader < 0
        && !Replicas.contains(Replicas.toList(is.replicas), was.replicas);
  }

  private static boolean moves(PartitionRegistration it) {
    return it.addingReplicas.length + it.removingReplicas.length > 0;
  }

  private boolean isEmptied(int id, PartitionRegistration was, PartitionRegistration is) {
    var broker = after.cluster().broker(id);
    if (broker == null || !damaged.contains(id) || !Replicas.contains(is.replicas, id)) {
      return false;
    }
    var directory = was.directory(id);
    return before.cluster().broker(id) == null
        ? directory.equals(DirectoryId.UNASSIGNED)
        : !broker.hasOnlineDir(directory) && !directory.equals(is.directory(id));
  }

  private static PartitionRegistration find(MetadataImage image, TopicPartition name) {
    var topic = image.topics().getTopic(name.topic());
    return topic == null ? null : topic.partitions().get(name.partition());
  }
}
