package halley;

import java.io.InputStream;
import java.nio.file.Files;
import java.nio.file.Path;
import java.security.KeyFactory;
import java.security.KeyStore;
import java.security.PrivateKey;
import java.security.cert.Certificate;
import java.security.cert.CertificateFactory;
import java.security.spec.PKCS8EncodedKeySpec;
import java.util.Base64;
import org.eclipse.jetty.ee10.servlet.ServletContextHandler;
import org.eclipse.jetty.server.Server;
import org.eclipse.jetty.server.ServerConnector;
import org.eclipse.jetty.server.handler.gzip.GzipHandler;
import org.eclipse.jetty.util.ssl.SslContextFactory;

/** Jetty with its defaults, apart from TLS and gzip. */
final class JettyServer {
    private static final String PASSWORD = "none";

    static void start(Application application, Path folder, int plainPort, int tls12Port, int tls13Port) throws Exception {
        ServletContextHandler context = new ServletContextHandler();
        context.addServlet(application, "/*");
        GzipHandler gzip = new GzipHandler(context);
        gzip.setSyncFlush(true); // Otherwise a flushed part stays in the compressor.
        Server server = new Server();
        server.setHandler(gzip);
        KeyStore keys = readKeys(folder);
        listen(server, plainPort, null);
        listen(server, tls12Port, tls(keys, "TLSv1.2"));
        listen(server, tls13Port, tls(keys, "TLSv1.3"));
        server.start();
    }

    private static void listen(Server server, int port, SslContextFactory.Server tls) {
        ServerConnector connector = new ServerConnector(server, tls);
        connector.setHost("127.0.0.1");
        connector.setPort(port);
        server.addConnector(connector);
    }

    private static SslContextFactory.Server tls(KeyStore keys, String version) {
        SslContextFactory.Server tls = new SslContextFactory.Server();
        tls.setKeyStore(keys);
        tls.setKeyStorePassword(PASSWORD);
        tls.setIncludeProtocols(version);
        return tls;
    }

    /** Jetty cannot read PEM files itself. */
    private static KeyStore readKeys(Path folder) throws Exception {
        String base64 = Files.readString(folder.resolve("tls.key")).replaceAll("-----.*-----|\\s", "");
        PrivateKey key = KeyFactory.getInstance("EC").generatePrivate(new PKCS8EncodedKeySpec(Base64.getDecoder().decode(base64)));
        KeyStore keys = KeyStore.getInstance("PKCS12");
        keys.load(null, null);
        try (InputStream in = Files.newInputStream(folder.resolve("tls.crt"))) {
            Certificate[] chain = {CertificateFactory.getInstance("X.509").generateCertificate(in)};
            keys.setKeyEntry("server", key, PASSWORD.toCharArray(), chain);
        }
        return keys;
    }
}
