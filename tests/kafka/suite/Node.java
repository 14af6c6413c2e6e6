package kafka.server;

import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.ObjectMapper;
import java.io.IOException;
import java.net.HttpURLConnection;
import java.net.Proxy;
import java.net.URI;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.concurrent.Callable;
import java.util.concurrent.TimeoutException;
import java.util.concurrent.atomic.AtomicInteger;

/** The process of one YAKt node, and its HTTP API. */
class Node {
  private static final AtomicInteger COUNT = new AtomicInteger();
  private static final ObjectMapper JSON = new ObjectMapper();

  /** The next port is for HTTP, and the one after it for Kafka's protocol during the founding. */
  final int raftPort = 20000 + COUNT.getAndIncrement() % 3000 * 3;

  volatile Process process;

  void start(List<String> flags) throws IOException {
    var command =
        new ArrayList<>(
            List.of(System.getProperty("yakt"), "node", "--addr=127.0.0.1:" + raftPort));
    command.addAll(flags);
    process = new ProcessBuilder(command).inheritIO().start();
  }

  void kill() throws InterruptedException {
    if (process != null) process.destroyForcibly().waitFor();
    process = null;
  }

  JsonNode get(String path) throws IOException {
    return JSON.readTree(http(path).getInputStream());
  }

  long metric(String name) throws IOException {
    return new String(http("/metrics").getInputStream().readAllBytes())
        .lines()
        .filter(line -> line.startsWith(name + " "))
        .map(line -> Long.valueOf(line.split(" ")[1]))
        .findFirst()
        .orElseThrow();
  }

  void post(String path, Map<String, ?> body) throws IOException {
    var connection = http(path);
    connection.setRequestProperty("Content-Type", "application/json");
    connection.setDoOutput(true);
    JSON.writeValue(connection.getOutputStream(), body);
    if (connection.getResponseCode() >= 400) {
      throw new IOException(
          "adapter: " + path + " got " + JSON.readTree(connection.getErrorStream()));
    }
    connection.disconnect();
  }

  void await(Callable<Boolean> condition) throws Exception {
    long end = System.currentTimeMillis() + 60_000;
    for (; System.currentTimeMillis() < end && process.isAlive(); Thread.sleep(20)) {
      try {
        if (condition.call()) return;
      } catch (IOException notYet) {
        // The node does not listen, or has no leader.
      }
    }
    throw new TimeoutException(
        process.isAlive() ? "adapter: waited a minute for YAKt" : "adapter: YAKt has exited");
  }

  private HttpURLConnection http(String path) throws IOException {
    var url = URI.create("http://127.0.0.1:" + (raftPort + 1) + path).toURL();
    var connection = (HttpURLConnection) url.openConnection(Proxy.NO_PROXY);
    connection.setRequestProperty("Connection", "close");
    connection.setRequestProperty("Accept", "application/json");
    connection.setReadTimeout(10_000);
    return connection;
  }
}
