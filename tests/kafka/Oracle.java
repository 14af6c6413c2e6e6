import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.node.ArrayNode;
import com.fasterxml.jackson.databind.node.ObjectNode;
import java.util.ArrayList;
import java.util.Comparator;
import java.util.List;
import java.util.Optional;
import java.util.Random;
import java.util.TreeMap;
import java.util.TreeSet;
import java.util.regex.Pattern;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.message.DeleteTopicsRequestData;
import org.apache.kafka.common.message.IncrementalAlterConfigsRequestData;
import org.apache.kafka.common.message.IncrementalAlterConfigsRequestData.AlterConfigsResource;
import org.apache.kafka.common.message.IncrementalAlterConfigsRequestData.AlterableConfig;
import org.apache.kafka.common.protocol.ApiMessage;

/**
 * Sends the same random requests to Kafka's controller and to YAKt. After each one, the answers and
 * the metadata must be equal. Arguments: Kafka's port, YAKt's port, the cluster id, a seed, a
 * count.
 */
public class Oracle {
  /** Fields whose values each controller chooses freely. */
  static final List<String> FREE = List.of("errorMessage", "topicId", "brokerEpoch", "configs");

  static final Pattern PARTITION = Pattern.compile("partition (\\S+)-(\\d+) .*");

  public static void main(String[] args) throws Exception {
    var both =
        List.of(
            new Controller(Integer.parseInt(args[0])), new Controller(Integer.parseInt(args[1])));
    both.get(0).separatesUsers = true;
    var seeds = new Random(Long.parseLong(args[3]));
    var reached = new TreeSet<String>();
    var differences = new Differences();
    var excused = new TreeMap<String, Integer>();
    for (var controller : both) {
      controller.follow();
    }
    // This broker reads all further records at the end, and publishes no metadata between them.
    var late = new Controller(Integer.parseInt(args[1]));
    late.follow();
    for (int step = 0; step < Integer.parseInt(args[4]); step++) {
      long seed = seeds.nextLong();
      var drawn = new SecurityRequests(seed, both.get(0).image, args[2]).draw();
      var next = drawn.body();
      if (differences.breaksKafka(next)) {
        continue;
      }
      if (differences.needsMinimum(next)) {
        for (var controller : both) {
          controller.call(minimumOfOne(), 1);
          controller.follow();
        }
        differences.advance(minimumOfOne(), both.get(0).image);
        continue;
      }
      var answers = new ArrayList<ApiMessage>();
      // A failed test shows the end of the output, so the difference comes last.
      var story = new StringBuilder(String.join("\n", both.get(0).metadata()) + "\nstep " + step);
      for (var controller : both) {
        var request = new SecurityRequests(seed, controller.image, args[2]).draw();
        var answer = controller.call(request.body(), request.version(), request.isForwarded());
        controller.follow();
        answers.add(answer);
        story.append("\n" + request + "\n  -> " + answer);
      }
      differences.advance(next, both.get(0).image);
      var topics = new TreeSet<String>();
      var lines = unequal(both.get(0), both.get(1));
      for (var line : lines) {
        var found = PARTITION.matcher(line);
        var partition =
            found.find()
                ? new TopicPartition(found.group(1), Integer.parseInt(found.group(2)))
                : null;
        var reason =
            Optional.ofNullable(partition)
                .flatMap(differences::reason)
                .orElseThrow(() -> new AssertionError(story + "\n" + String.join("\n", lines)));
        differences.correctElection(next, answers.get(0), partition, both.get(1).image);
        differences.correctMove(answers.get(0), partition, both.get(1).image);
        if (topics.add(partition.topic())) {
          excused.merge(reason, 1, Integer::sum);
        }
      }
      var expected = comparable(json(answers.get(0), drawn.version()));
      if (!expected.equals(comparable(json(answers.get(1), drawn.version())))) {
        throw new AssertionError(story + "\nthe answers differ");
      }
      expected.findValues("errorCode").forEach(code -> reached.add(next.apiKey() + ":" + code));
      // After an intended difference, both continue without that topic.
      if (!topics.isEmpty()) {
        var deletion = new DeleteTopicsRequestData().setTopicNames(List.copyOf(topics));
        for (var controller : both) {
          controller.call(deletion.setTimeoutMs(60_000), 5);
          controller.follow();
        }
        differences.advance(deletion, both.get(0).image);
      }
    }
    for (var broker : List.of(late, new Controller(Integer.parseInt(args[1])))) {
      broker.follow();
      var lines = unequal(both.get(0), broker);
      if (!lines.isEmpty()) {
        throw new AssertionError("a late broker differs: " + lines);
      }
    }
    System.out.println(
        "equal, except "
            + excused
            + "; "
            + reached.size()
            + " pairs of request and error code: "
            + reached);
  }

  /** Stores the default of {@code min.insync.replicas} for all brokers. */
  static ApiMessage minimumOfOne() {
    var defaults = new AlterConfigsResource().setResourceType((byte) 4).setResourceName("");
    defaults.configs().add(new AlterableConfig().setName("min.insync.replicas").setValue("1"));
    var request = new IncrementalAlterConfigsRequestData();
    request.resources().add(defaults);
    return request;
  }

  static List<String> unequal(Controller kafka, Controller yakt) {
    TreeSet<String> theirs = kafka.metadata(), ours = yakt.metadata();
    var lines = new ArrayList<String>();
    theirs.stream().filter(it -> !ours.contains(it)).forEach(it -> lines.add("Kafka has " + it));
    ours.stream().filter(it -> !theirs.contains(it)).forEach(it -> lines.add("YAKt has  " + it));
    return lines;
  }

  static JsonNode json(ApiMessage message, int version) throws Exception {
    var converter = Class.forName(message.getClass().getName() + "JsonConverter");
    return (JsonNode)
        converter
            .getMethod("write", message.getClass(), short.class)
            .invoke(null, message, (short) version);
  }

  /** Removes the free fields, and sorts the lists whose order has no meaning. */
  static JsonNode comparable(JsonNode node) {
    if (node instanceof ObjectNode object) {
      object.remove(FREE);
      object.properties().stream()
          .filter(field -> !field.getKey().equals("replicas"))
          .forEach(field -> comparable(field.getValue()));
    } else if (node instanceof ArrayNode array) {
      var items = new ArrayList<JsonNode>();
      array.forEach(item -> items.add(comparable(item)));
      items.sort(Comparator.comparing(JsonNode::toString));
      array.removeAll().addAll(items);
    }
    return node;
  }
}
