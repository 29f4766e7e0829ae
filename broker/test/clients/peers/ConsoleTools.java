import static java.nio.charset.StandardCharsets.UTF_8;

import com.fasterxml.jackson.databind.ObjectMapper;
import java.io.*;
import java.util.*;
import java.util.concurrent.*;
import java.util.concurrent.locks.LockSupport;
import org.apache.kafka.common.utils.internals.Exit;

/**
 * Runs Kafka's console tools one after another in one JVM, because a JVM's start costs more than a
 * tool's work. Each line on stdin is a JSON array of a main class, the tool's stdin, and its
 * arguments. The response is the tool's stdout as a JSON string. If a tool's exit code is not 0,
 * this process ends.
 */
public class ConsoleTools {
  public static void main(String[] args) throws Exception {
    var json = new ObjectMapper();
    var calls = new BufferedReader(new InputStreamReader(System.in, UTF_8));
    var responses = new PrintStream(System.out, true, UTF_8);
    for (String line; (line = calls.readLine()) != null; ) {
      String[] call = json.readValue(line, String[].class);
      var output = new ByteArrayOutputStream();
      System.setIn(new ByteArrayInputStream(call[1].getBytes(UTF_8)));
      System.setOut(new PrintStream(output, true, UTF_8));
      int code = run(call[0], Arrays.copyOfRange(call, 2, call.length));
      if (code != 0) {
        System.err.print(output.toString(UTF_8));
        Runtime.getRuntime().halt(code);
      }
      responses.println(json.writeValueAsString(output.toString(UTF_8)));
    }
    Runtime.getRuntime().halt(0);
  }

  /** Runs a tool and then its shutdown hooks. Returns its exit code. */
  private static int run(String mainClass, String[] args) {
    var exitCode = new CompletableFuture<Integer>();
    var hooks = new CopyOnWriteArrayList<Runnable>();
    Exit.setShutdownHookAdder((name, hook) -> hooks.add(hook));
    Exit.setExitProcedure((code, message) -> {
      exitCode.complete(code);
      // Like System.exit(), this never returns.
      while (true) LockSupport.park();
    });
    new Thread(() -> {
      try {
        var main = Class.forName(mainClass).getMethod("main", String[].class);
        main.invoke(null, (Object) args);
        exitCode.complete(0);
      } catch (ReflectiveOperationException | LinkageError error) {
        exitCode.completeExceptionally(error);
      }
    }).start();
    try {
      int code = exitCode.join();
      hooks.forEach(Runnable::run);
      return code;
    } catch (RuntimeException error) {
      error.printStackTrace();
      return 1;
    }
  }
}
