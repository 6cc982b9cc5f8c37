package halley;

import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.nio.charset.StandardCharsets;
import java.text.ParseException;
import org.cometd.bayeux.Promise;
import org.cometd.bayeux.server.BayeuxServer;
import org.cometd.bayeux.server.ServerChannel;
import org.cometd.bayeux.server.ServerMessage;
import org.cometd.server.JettyJSONContextServer;
import org.eclipse.jetty.server.Handler;
import org.eclipse.jetty.server.Request;
import org.eclipse.jetty.server.Response;
import org.eclipse.jetty.util.Callback;

/** Carries out the orders on stdin: to publish, to fail all new requests, and to recover. */
final class Orders extends Handler.Wrapper {
    private volatile boolean isFailing;

    @Override
    public boolean handle(Request request, Response response, Callback callback) throws Exception {
        if (!isFailing) {
            return super.handle(request, response, callback);
        }
        response.setStatus(500);
        callback.succeeded();
        return true;
    }

    /** Returns when stdin ends. */
    void obey(BayeuxServer bayeux) throws IOException, ParseException {
        BufferedReader in = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        JettyJSONContextServer json = new JettyJSONContextServer();
        for (String line = in.readLine(); line != null; line = in.readLine()) {
            ServerMessage order = json.parse("[" + line + "]").get(0);
            if (!order.get("cmd").equals("publish")) {
                isFailing = order.get("cmd").equals("fail");
                continue;
            }
            ServerChannel channel = bayeux.getChannel(order.getChannel());
            if (channel != null) {
                channel.publish(null, order.getData(), Promise.noop());
            }
        }
    }
}
