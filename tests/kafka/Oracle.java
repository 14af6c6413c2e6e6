import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.node.ArrayNode;
import com.fasterxml.jackson.databind.node.ObjectNode;
import java.util.ArrayList;
import java.util.Comparator;
import java.util.List;
import java.util.Random;
import java.util.TreeSet;
import org.apache.kafka.common.protocol.ApiMessage;

/**
 * Sends the same random requests to Kafka's controller and to YAKt. After each one, the answers and
 * the metadata must be equal. Arguments: Kafka's port, YAKt's port, the cluster id, a seed, a
 * count.
 */
public class Oracle {
  /** Fields whose values each controller chooses freely. */
  static final List<String> FREE = List.of("errorMessage", "topicId", "brokerEpoch", "configs");

  public static void main(String[] args) throws Exception {
    var both =
        List.of(
            new Controller(Integer.parseInt(args[0])), new Controller(Integer.parseInt(args[1])));
    var seeds = new Random(Long.parseLong(args[3]));
    var reached = new TreeSet<String>();
    for (var controller : both) {
      controller.follow();
    }
    for (int step = 0; step < Integer.parseInt(args[4]); step++) {
      long seed = seeds.nextLong();
      var answers = new ArrayList<JsonNode>();
      // A failed test shows the end of the output, so the difference comes last.
      var story = new StringBuilder(String.join("\n", both.get(0).metadata()) + "\nstep " + step);
      for (var controller : both) {
        var request = new Requests(seed, controller.image, args[2]).draw();
        var answer = controller.call(request.body(), request.version());
        controller.follow();
        answers.add(comparable(json(answer, request.version())));
        story.append("\nv" + request.version() + " " + request.body() + "\n  -> " + answer);
        answers
            .get(0)
            .findValues("errorCode")
            .forEach(code -> reached.add(answer.apiKey() + ":" + code));
      }
      if (!answers.get(0).equals(answers.get(1))) {
        throw new AssertionError(story + "\nthe answers differ");
      }
      compare(both.get(0), both.get(1), story.toString());
    }
    compare(both.get(0), newBroker(args[1], true), "a new broker that publishes before removals");
    // Kafka's broker keeps the configs of a topic that is created and removed between two images,
    // under either controller. Then it must keep the same ones.
    var late = newBroker(args[1], false);
    if (!late.metadata().equals(both.get(0).metadata())) {
      compare(newBroker(args[0], false), late, "a new broker");
    }
    System.out.println("equal; " + reached.size() + " pairs of request and error code: " + reached);
  }

  static Controller newBroker(String port, boolean publishesBeforeRemovals) throws Exception {
    var controller = new Controller(Integer.parseInt(port));
    controller.publishesBeforeRemovals = publishesBeforeRemovals;
    controller.follow();
    return controller;
  }

  static void compare(Controller kafka, Controller yakt, String story) {
    TreeSet<String> theirs = kafka.metadata(), ours = yakt.metadata();
    theirs.removeAll(yakt.metadata());
    ours.removeAll(kafka.metadata());
    if (!theirs.isEmpty() || !ours.isEmpty()) {
      throw new AssertionError(story + "\nKafka has " + theirs + "\nYAKt has " + ours);
    }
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
