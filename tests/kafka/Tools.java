import java.lang.reflect.InvocationHandler;
import java.lang.reflect.InvocationTargetException;
import java.lang.reflect.Proxy;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.Scanner;

/**
 * Runs Kafka's tools in one JVM, which saves seconds for each call. A line of input has the tool's
 * class and its arguments, with tabs between them. The line "status N" follows the tool's output.
 */
public class Tools {
  // Classes move between these packages from one release to the next.
  static final List<String> PACKAGES =
      List.of(
          "org.apache.kafka.tools.",
          "org.apache.kafka.tools.reassign.",
          "kafka.tools.",
          "kafka.admin.",
          "org.apache.kafka.common.utils.",
          "org.apache.kafka.common.utils.internals.");

  public static void main(String[] args) throws Exception {
    for (var lines = new Scanner(System.in); lines.hasNextLine(); ) {
      String[] words = lines.nextLine().split("\t");
      int status = run(find(words[0]), Arrays.copyOfRange(words, 1, words.length));
      System.out.println("\nstatus " + status);
    }
  }

  static Class<?> find(String name) throws ClassNotFoundException {
    for (String prefix : PACKAGES) {
      if (ClassLoader.getSystemResource(prefix.replace('.', '/') + name + ".class") != null) {
        return Class.forName(prefix + name);
      }
    }
    throw new ClassNotFoundException(name);
  }

  static int run(Class<?> tool, String[] args) throws Exception {
    var statuses = new ArrayList<Integer>();
    InvocationHandler handler =
        (proxy, method, values) -> {
          statuses.add((Integer) values[0]);
          throw new IllegalStateException((String) values[1]);
        };
    Class<?>[] types = {find("Exit$Procedure")};
    var procedure = Proxy.newProxyInstance(tool.getClassLoader(), types, handler);
    find("Exit").getMethod("setExitProcedure", types).invoke(null, procedure);
    try {
      tool.getMethod("main", String[].class).invoke(null, (Object) args);
      statuses.add(0);
    } catch (InvocationTargetException error) {
      statuses.add(1);
      if (statuses.get(0) != 0) {
        System.out.println(error.getCause());
      }
    }
    return statuses.get(0);
  }
}
