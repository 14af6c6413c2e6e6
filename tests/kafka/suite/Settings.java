package kafka.server;

import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.TreeMap;
import java.util.regex.Pattern;
import org.apache.kafka.common.metadata.FeatureLevelRecord;
import org.apache.kafka.metadata.bootstrap.BootstrapMetadata;

/** The file and the format step of a test's controller, in YAKt's terms. */
record Settings(KafkaConfig config, BootstrapMetadata bootstrap) {
  private static final int OLDEST_LEVEL = 21;

  /** The settings that YAKt takes as cluster defaults: see docs/reference/kafka-configs.md. */
  private static final Pattern DEFAULTS =
      Pattern.compile(
          String.join(
              "|",
              "num.partitions",
              "default.replication.factor",
              "delete.topic.enable",
              "unclean.leader.election.*",
              "auto.leader.rebalance.enable",
              "leader.imbalance.check.interval.seconds",
              "controller.quota.window.*",
              "delegation.token.*ms",
              "remote.log.storage.system.enable",
              "log.local.retention.*",
              "group.(consumer|share|streams).(min|max).*(ms|limit|locks|replicas)"));

  String listener() {
    return config.controllerListenerNames().get(0);
  }

  boolean hasAuthorizer() {
    return !text("authorizer.class.name", "").isEmpty();
  }

  /** The feature levels, with that of `metadata.version` first. */
  Map<String, Integer> levels() {
    var levels = new LinkedHashMap<String, Integer>();
    for (var name : List.of("metadata.version", "group.version", "transaction.version")) {
      levels.put(name, 0);
    }
    for (var record : bootstrap.records()) {
      if (!(record.message() instanceof FeatureLevelRecord feature)) {
        throw ControllerServer.lacks(
            "formatting with a " + record.message().getClass().getSimpleName());
      }
      levels.put(feature.name(), (int) feature.featureLevel());
    }
    levels.remove("kraft.version");
    levels.merge("metadata.version", OLDEST_LEVEL, Math::max);
    return levels;
  }

  Map<String, Object> defaults() {
    var defaults = new TreeMap<String, Object>();
    var usual = KafkaConfig.configDef().defaultValues();
    config
        .values()
        .forEach(
            (name, value) -> {
              if (DEFAULTS.matcher(name).matches() && !Objects.equals(value, usual.get(name))) {
                defaults.put(name, value);
              }
            });
    // YAKt checks a local retention against the total one.
    if (defaults.containsKey("log.local.retention.ms")) {
      defaults.put("log.retention.ms", config.logRetentionTimeMillis());
    }
    if (defaults.containsKey("log.local.retention.bytes")) {
      defaults.put("log.retention.bytes", config.values().get("log.retention.bytes"));
    }
    // Kafka's controller also copies this value from its file.
    if (levels().getOrDefault("eligible.leader.replicas.version", 0) > 0) {
      defaults.put("min.insync.replicas", config.values().get("min.insync.replicas"));
    }
    return defaults;
  }

  List<String> securityFlags() throws IOException {
    var flags = new ArrayList<String>();
    var secret = config.getPassword("delegation.token.secret.key");
    if (secret != null && !secret.value().isEmpty()) {
      var file = Path.of(config.metadataLogDir(), "token-secret");
      flags.add("--kafka-token-secret-file=" + Files.writeString(file, secret.value()));
    }
    if (!hasAuthorizer()) return flags;
    flags.add("--kafka-authorizer");
    flags.add(
        "--kafka-allow-everyone-if-no-acl-found="
            + text("allow.everyone.if.no.acl.found", "false"));
    String users = text("super.users", "");
    // A test's principal builder names the brokers. YAKt cannot load it, and sees no name.
    if (!text("principal.builder.class", "").isEmpty()) {
      users += (users.isEmpty() ? "" : ";") + "User:ANONYMOUS";
    }
    if (!users.isEmpty()) flags.add("--kafka-super-users=" + users);
    return flags;
  }

  private String text(String name, String fallback) {
    return Objects.toString(config.originals().get(name), fallback);
  }
}
