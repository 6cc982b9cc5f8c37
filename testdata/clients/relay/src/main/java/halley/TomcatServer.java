package halley;

import java.nio.file.Path;
import org.apache.catalina.connector.Connector;
import org.apache.catalina.startup.Tomcat;
import org.apache.tomcat.util.net.SSLHostConfig;
import org.apache.tomcat.util.net.SSLHostConfigCertificate;

/** Tomcat with its defaults, apart from TLS and gzip. */
final class TomcatServer {
    static void start(Application application, Path folder, int plainPort, int tls12Port, int tls13Port) throws Exception {
        Tomcat tomcat = new Tomcat();
        tomcat.setBaseDir(folder.toString());
        Tomcat.addServlet(tomcat.addContext("", null), "application", application).addMapping("/*");
        tomcat.getService().addConnector(connector(plainPort));
        tomcat.getService().addConnector(tlsConnector(tls12Port, folder, "TLSv1.2"));
        tomcat.getService().addConnector(tlsConnector(tls13Port, folder, "TLSv1.3"));
        tomcat.start();
    }

    private static Connector connector(int port) {
        Connector connector = new Connector();
        connector.setProperty("address", "127.0.0.1");
        connector.setPort(port);
        connector.setProperty("compression", "on");
        return connector;
    }

    private static Connector tlsConnector(int port, Path folder, String version) {
        SSLHostConfig tls = new SSLHostConfig();
        tls.setProtocols(version);
        SSLHostConfigCertificate certificate = new SSLHostConfigCertificate(tls, SSLHostConfigCertificate.Type.EC);
        certificate.setCertificateFile(folder.resolve("tls.crt").toString());
        certificate.setCertificateKeyFile(folder.resolve("tls.key").toString());
        tls.addCertificate(certificate);
        Connector connector = connector(port);
        connector.setProperty("SSLEnabled", "true");
        connector.addSslHostConfig(tls);
        return connector;
    }
}
