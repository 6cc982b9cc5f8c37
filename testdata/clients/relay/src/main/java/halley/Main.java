package halley;

import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.nio.file.Files;
import java.nio.file.Path;

/** Runs the application in Jetty or Tomcat until stdin ends. README.md describes the arguments. */
public final class Main {
    public static void main(String[] args) throws Exception {
        Path folder = Path.of(args[1]);
        int plainPort = Integer.parseInt(args[2]);
        int tls12Port = Integer.parseInt(args[3]);
        int tls13Port = Integer.parseInt(args[4]);
        Application application = new Application(Files.readAllBytes(folder.resolve("page.html")));
        switch (args[0]) {
            case "jetty" -> JettyServer.start(application, folder, plainPort, tls12Port, tls13Port);
            case "tomcat" -> TomcatServer.start(application, folder, plainPort, tls12Port, tls13Port);
            default -> throw new IllegalArgumentException("unknown server: " + args[0]);
        }
        new BufferedReader(new InputStreamReader(System.in)).lines().forEach(application::proceed);
        System.exit(0);
    }
}
