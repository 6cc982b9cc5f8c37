package halley;

import org.cometd.bayeux.server.BayeuxContext;
import org.cometd.bayeux.server.BayeuxServer;
import org.cometd.bayeux.server.ServerMessage;
import org.cometd.oort.OortStringMap;

/** The calls that differ between generations, since CometD 4. */
final class Generation {
    static Object findUser(BayeuxServer server, ServerMessage message) {
        BayeuxContext context = message.getBayeuxContext();
        return context.getHttpSessionAttribute("user");
    }

    static void putEntry(OortStringMap<String> map, String key, String value) {
        map.putAndShare(key, value, null);
    }

    static void removeEntry(OortStringMap<String> map, String key) {
        map.removeAndShare(key, null);
    }
}
