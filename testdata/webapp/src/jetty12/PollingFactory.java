package halley;

import org.cometd.client.http.jetty.JettyHttpClientTransport;
import org.eclipse.jetty.client.HttpClient;

/** Oort's second default transport, in a form that web.xml can name. Oort 7.0 does not find its defaults in CometD 8. */
public final class PollingFactory extends JettyHttpClientTransport.Factory {
    public PollingFactory() {
        super(new HttpClient());
    }
}
