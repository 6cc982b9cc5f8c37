package halley;

import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.net.URI;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Arrays;
import java.util.List;
import java.util.regex.Matcher;
import java.util.regex.Pattern;

/** Runs the application until stdin has a line that is no command, or ends. Its settings are system properties: see README.md. */
public final class Main {
    /** Closes the listening socket, as the first step of a graceful stop. Only Tomcat's container sets it. */
    static volatile Runnable stopListening;
    /** Removes the application, and leaves the container running. Only Tomcat's container sets it. */
    static volatile Runnable undeploy;

    public static void main(String[] args) throws Exception {
        Path www = Path.of("www").toAbsolutePath();
        String descriptor = Pattern.compile("\\$\\{(\\w+)}").matcher(Files.readString(www.resolve("WEB-INF/web.xml")))
            .replaceAll(name -> Matcher.quoteReplacement(setting(name.group(1))));
        URI url = URI.create(setting("url"));
        AutoCloseable container = Container.start(url, www, Files.writeString(Files.createTempFile("web", ".xml"), descriptor));
        emit("ready", url.toString());
        BufferedReader in = new BufferedReader(new InputStreamReader(System.in));
        for (String line = in.readLine(); ; line = in.readLine()) {
            if ("stop-listening".equals(line)) {
                stopListening.run();
            } else if ("undeploy".equals(line)) {
                undeploy.run();
            } else if ("finish".equals(line)) {
                UserServlet.FINISH.release();
            } else {
                break;
            }
        }
        container.close();
        System.exit(0);
    }

    static String setting(String name) {
        return System.getProperty("app." + name, "");
    }

    /** The Oort URLs of the other servers. */
    static List<String> cloud() {
        return Arrays.stream(setting("cloud").split(",")).filter(url -> !url.isEmpty()).toList();
    }

    static void emit(String event, String url) {
        System.out.println("{\"event\":\"" + event + "\",\"url\":\"" + url + "\"}");
    }
}
