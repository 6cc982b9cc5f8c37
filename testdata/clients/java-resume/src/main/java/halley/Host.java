package halley;

import java.io.BufferedReader;
import java.io.FileOutputStream;
import java.io.InputStreamReader;
import java.io.PrintStream;
import java.nio.charset.StandardCharsets;
import java.util.HashMap;
import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import org.eclipse.jetty.util.ajax.JSON;

/**
 * Runs many applications, by lines of JSON on stdin that each name a tab. Events go to stdout, or to the file that is the
 * only argument. The README of testdata/clients lists both.
 */
public final class Host {
    private Host() {}

    public static void main(String[] args) throws Exception {
        PrintStream out = args.length > 0 ? new PrintStream(new FileOutputStream(args[0])) : System.out;
        BufferedReader in = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        // Each application has a thread: while one waits for its WebSocket, the others go on.
        Map<String, ExecutorService> threads = new HashMap<>();
        Map<String, Application> applications = new ConcurrentHashMap<>();
        for (String line = in.readLine(); line != null; line = in.readLine()) {
            Map<?, ?> command = (Map<?, ?>)new JSON().fromJSON(line);
            String tab = (String)command.get("tab");
            threads.computeIfAbsent(tab, ignored -> Executors.newSingleThreadExecutor()).execute(() -> {
                try {
                    if (command.get("cmd").equals("open")) {
                        applications.put(tab, new Application(command, (event, fields) -> print(out, tab, event, fields)));
                    } else if (applications.containsKey(tab)) {
                        applications.get(tab).obey(command);
                    }
                } catch (Exception failure) {
                    failure.printStackTrace();
                    System.exit(1);
                }
            });
        }
        System.exit(0);
    }

    private static void print(PrintStream out, String tab, String event, Object[] fields) {
        Map<Object, Object> line = new HashMap<>(Map.of("tab", tab, "event", event, "at", System.currentTimeMillis()));
        for (int i = 0; i < fields.length; i += 2) {
            line.put(fields[i], fields[i + 1]);
        }
        byte[] bytes = (new JSON().toJSON(line) + "\n").getBytes(StandardCharsets.UTF_8);
        out.write(bytes, 0, bytes.length);
        out.flush();
    }
}
