package halley;

import java.net.URI;
import java.nio.file.Files;
import java.nio.file.Path;
import org.apache.catalina.Context;
import org.apache.catalina.servlets.DefaultServlet;
import org.apache.catalina.startup.Tomcat;
import org.apache.tomcat.util.scan.StandardJarScanner;

/** Tomcat 9, without JSP. */
final class Container {
    static AutoCloseable start(URI url, Path www, Path descriptor) throws Exception {
        Tomcat tomcat = new Tomcat();
        tomcat.setBaseDir(Files.createTempDirectory("tomcat").toString());
        tomcat.setPort(url.getPort());
        tomcat.getConnector().setProperty("address", url.getHost());
        tomcat.getConnector().setProperty("bindOnInit", "false"); // as in Spring Boot, whose graceful stop needs it
        Main.stopListening = tomcat.getConnector().getProtocolHandler()::closeServerSocketGraceful;
        tomcat.getEngine().setJvmRoute(Main.setting("name"));
        tomcat.setAddDefaultWebXmlToWebapp(false);

        Context context = tomcat.addWebapp("/app", www.toString());
        context.setAltDDName(descriptor.toString());
        ((StandardJarScanner)context.getJarScanner()).setScanClassPath(false); // saves seconds
        Tomcat.addServlet(context, "default", new DefaultServlet()).addMapping("/");
        Tomcat.addDefaultMimeTypeMappings(context);
        context.addWelcomeFile("index.html");
        Main.undeploy = () -> tomcat.getHost().removeChild(context);
        tomcat.start();
        return tomcat::stop;
    }
}
