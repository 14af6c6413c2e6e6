import java.io.DataInputStream;
import java.io.DataOutputStream;
import java.io.IOException;
import java.net.Socket;
import java.nio.ByteBuffer;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.HashMap;
import java.util.HexFormat;
import java.util.List;
import java.util.Map;
import java.util.TreeMap;
import java.util.TreeSet;
import org.apache.kafka.common.Uuid;
import org.apache.kafka.common.message.EnvelopeRequestData;
import org.apache.kafka.common.message.EnvelopeResponseData;
import org.apache.kafka.common.message.FetchRequestData;
import org.apache.kafka.common.message.FetchResponseData;
import org.apache.kafka.common.message.FetchSnapshotRequestData;
import org.apache.kafka.common.message.FetchSnapshotResponseData;
import org.apache.kafka.common.metadata.BeginTransactionRecord;
import org.apache.kafka.common.metadata.RemoveUserScramCredentialRecord;
import org.apache.kafka.common.metadata.UserScramCredentialRecord;
import org.apache.kafka.common.protocol.ApiKeys;
import org.apache.kafka.common.protocol.ApiMessage;
import org.apache.kafka.common.protocol.ByteBufferAccessor;
import org.apache.kafka.common.record.internal.MemoryRecords;
import org.apache.kafka.common.record.internal.UnalignedMemoryRecords;
import org.apache.kafka.common.requests.RequestHeader;
import org.apache.kafka.common.requests.RequestUtils;
import org.apache.kafka.common.requests.ResponseHeader;
import org.apache.kafka.common.security.auth.KafkaPrincipal;
import org.apache.kafka.common.security.authenticator.DefaultKafkaPrincipalBuilder;
import org.apache.kafka.image.MetadataDelta;
import org.apache.kafka.image.MetadataImage;
import org.apache.kafka.image.MetadataProvenance;
import org.apache.kafka.image.ScramDelta;
import org.apache.kafka.image.ScramImage;
import org.apache.kafka.metadata.MetadataRecordSerde;

/**
 * A connection to a controller, and a copy of its metadata. Kafka's own classes read every byte.
 */
class Controller {
  final Socket socket;
  MetadataImage image = MetadataImage.EMPTY;
  long offset;
  int epoch;
  int lastEpoch;

  /** The credentials as a starting broker reads them: in one delta up to each transaction. */
  private ScramDelta users = new ScramDelta(ScramImage.EMPTY);

  /** Applies each credential alone. A long delta of Kafka's own log may drop users. */
  boolean separatesUsers;

  /** The result of `metadata`, until the next record arrives. */
  private TreeSet<String> lines;

  Controller(int port) throws IOException {
    socket = new Socket("127.0.0.1", port);
    socket.setTcpNoDelay(true);
  }

  ApiMessage call(ApiMessage request, int version) throws IOException {
    return call(request, version, false);
  }

  ApiMessage call(ApiMessage request, int number, boolean isForwarded) throws IOException {
    var key = ApiKeys.forId(request.apiKey());
    short version = (short) number;
    var header = new RequestHeader(key, version, "oracle", 7);
    var bytes = RequestUtils.serialize(header.data(), header.headerVersion(), request, version);
    var frame = isForwarded ? forward(bytes) : exchange(bytes);
    int id = ResponseHeader.parse(frame, key.responseHeaderVersion(version)).correlationId();
    var response = key.messageType.newResponse();
    response.read(new ByteBufferAccessor(frame), version);
    if (id != 7 || frame.hasRemaining()) {
      throw new AssertionError("a wrong frame for " + response);
    }
    return response;
  }

  ByteBuffer exchange(ByteBuffer bytes) throws IOException {
    var out = new DataOutputStream(socket.getOutputStream());
    out.write(
        ByteBuffer.allocate(4 + bytes.remaining()).putInt(bytes.remaining()).put(bytes).array());
    var in = new DataInputStream(socket.getInputStream());
    return ByteBuffer.wrap(in.readNBytes(in.readInt()));
  }

  ByteBuffer forward(ByteBuffer bytes) throws IOException {
    var principal =
        new DefaultKafkaPrincipalBuilder(null, null).serialize(KafkaPrincipal.ANONYMOUS);
    var envelope =
        new EnvelopeRequestData()
            .setRequestData(bytes)
            .setRequestPrincipal(principal)
            .setClientHostAddress(socket.getLocalAddress().getAddress());
    return ((EnvelopeResponseData) call(envelope, 0)).responseData();
  }

  /** Fetches and replays all committed records. */
  void follow() throws IOException {
    while (true) {
      var asked =
          new FetchRequestData.FetchPartition()
              .setCurrentLeaderEpoch(epoch)
              .setFetchOffset(offset)
              .setLastFetchedEpoch(lastEpoch);
      var topic =
          new FetchRequestData.FetchTopic()
              .setTopicId(Uuid.METADATA_TOPIC_ID)
              .setPartitions(List.of(asked));
      var request = new FetchRequestData().setTopics(List.of(topic)).setMaxBytes(1 << 20);
      var answer = ((FetchResponseData) call(request, 17)).responses().get(0).partitions().get(0);
      epoch = answer.currentLeader().leaderEpoch();
      if (answer.snapshotId().endOffset() >= 0) {
        download(answer.snapshotId().endOffset(), answer.snapshotId().epoch());
      } else if (answer.errorCode() == 0) {
        replay((MemoryRecords) answer.records());
        if (offset >= answer.highWatermark()) {
          return;
        }
      }
    }
  }

  void download(long end, int snapshotEpoch) throws IOException {
    var id = new FetchSnapshotRequestData.SnapshotId().setEndOffset(end).setEpoch(snapshotEpoch);
    ByteBuffer all = null;
    while (all == null || all.hasRemaining()) {
      var asked =
          new FetchSnapshotRequestData.PartitionSnapshot()
              .setCurrentLeaderEpoch(epoch)
              .setSnapshotId(id)
              .setPosition(all == null ? 0 : all.position());
      var topic =
          new FetchSnapshotRequestData.TopicSnapshot()
              .setName("__cluster_metadata")
              .setPartitions(List.of(asked));
      var request = new FetchSnapshotRequestData().setTopics(List.of(topic)).setMaxBytes(300);
      var chunk =
          ((FetchSnapshotResponseData) call(request, 1)).topics().get(0).partitions().get(0);
      all = all == null ? ByteBuffer.allocate((int) chunk.size()) : all;
      var records = chunk.unalignedRecords();
      all.put(
          records instanceof MemoryRecords whole
              ? whole.buffer()
              : ((UnalignedMemoryRecords) records).buffer());
    }
    image = MetadataImage.EMPTY;
    users = new ScramDelta(ScramImage.EMPTY);
    offset = 0;
    replay(MemoryRecords.readableRecords(all.flip()));
    users = new ScramDelta(users.apply());
    offset = end;
    lastEpoch = snapshotEpoch;
  }

  void replay(MemoryRecords records) {
    if (records.sizeInBytes() == 0) {
      return;
    }
    lines = null;
    var delta = new MetadataDelta.Builder().setImage(image).build();
    for (var batch : records.batches()) {
      batch.ensureValid();
      for (var record : batch) {
        if (record.offset() != offset++) {
          throw new AssertionError("a gap before offset " + record.offset());
        }
        if (!batch.isControlBatch()) {
          var value = new ByteBufferAccessor(record.value());
          var message = MetadataRecordSerde.INSTANCE.read(value, record.valueSize()).message();
          // No transaction is aborted here.
          if (!message.getClass().getSimpleName().endsWith("TransactionRecord")) {
            delta.replay(message);
          }
          replayUser(message);
        }
      }
      lastEpoch = batch.partitionLeaderEpoch();
    }
    image = delta.apply(new MetadataProvenance(offset, lastEpoch, 0, true));
  }

  private void replayUser(ApiMessage message) {
    if (separatesUsers || message instanceof BeginTransactionRecord) {
      users = new ScramDelta(users.apply());
    }
    if (message instanceof UserScramCredentialRecord it) {
      users.replay(it);
    } else if (message instanceof RemoveUserScramCredentialRecord it) {
      users.replay(it);
    }
  }

  /** The metadata, without the values that each controller chooses freely. */
  TreeSet<String> metadata() {
    if (lines != null) {
      return lines;
    }
    lines = new TreeSet<>();
    Map<String, Short> features = new HashMap<>(image.features().finalizedVersions());
    features.put("metadata.version", image.features().metadataVersionOrThrow().featureLevel());
    features.forEach((name, level) -> lines.add("feature " + name + " " + level));
    lines.add("next producer id " + image.producerIds().nextProducerId());
    image
        .cluster()
        .brokers()
        .forEach(
            (id, it) ->
                lines.add(
                    "broker "
                        + List.of(
                            id,
                            it.incarnationId(),
                            it.fenced(),
                            it.inControlledShutdown(),
                            it.rack(),
                            it.listeners(),
                            it.directories(),
                            it.cordonedDirectories() == null
                                ? "null"
                                : new TreeSet<>(it.cordonedDirectories()),
                            it.supportedFeatures())));
    image
        .topics()
        .topicsByName()
        .forEach(
            (name, topic) ->
                topic
                    .partitions()
                    .forEach(
                        (id, it) ->
                            lines.add(
                                "partition "
                                    + name
                                    + "-"
                                    + id
                                    + " replicas "
                                    + Arrays.toString(it.replicas)
                                    + " isr "
                                    + sorted(it.isr)
                                    + " elr "
                                    + sorted(it.elr)
                                    + sorted(it.lastKnownElr)
                                    + " adding "
                                    + sorted(it.addingReplicas)
                                    + " removing "
                                    + sorted(it.removingReplicas)
                                    + " leader "
                                    + it.leader
                                    + " "
                                    + it.leaderRecoveryState
                                    + " epochs "
                                    + it.leaderEpoch
                                    + " "
                                    + it.partitionEpoch
                                    + " in "
                                    + Arrays.toString(it.directories))));
    image
        .configs()
        .resourceData()
        .forEach(
            (resource, configs) ->
                configs
                    .data()
                    .forEach(
                        (name, value) ->
                            lines.add("config " + resource + " " + name + "=" + value)));
    image.acls().acls().values().forEach(acl -> lines.add("acl " + acl));
    lines.add("number of acls " + image.acls().acls().size());
    for (var entry : image.clientQuotas().entities().entrySet()) {
      var entity = new TreeMap<>(entry.getKey().entries());
      lines.add("quota " + entity + new TreeMap<>(entry.getValue().quotas()));
    }
    for (var mechanism : users.apply().mechanisms().entrySet()) {
      mechanism
          .getValue()
          .forEach(
              (user, it) -> {
                var keys =
                    List.of(it.salt(), it.storedKey(), it.serverKey()).stream()
                        .map(HexFormat.of()::formatHex)
                        .toList();
                lines.add("user " + List.of(user, mechanism.getKey(), it.iterations(), keys));
              });
    }
    return lines;
  }

  static List<Integer> sorted(int[] ids) {
    return new ArrayList<>(Arrays.stream(ids).sorted().boxed().toList());
  }
}
