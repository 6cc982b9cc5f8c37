package halley;

import java.io.IOException;
import java.util.Map;
import javax.servlet.ServletException;
import javax.servlet.http.HttpServlet;
import javax.servlet.http.HttpServletRequest;
import javax.servlet.http.HttpServletResponse;
import org.cometd.bayeux.server.BayeuxServer;
import org.cometd.bayeux.server.ServerMessage;
import org.cometd.bayeux.server.ServerSession;
import org.cometd.oort.Oort;
import org.cometd.oort.OortObjectFactories;
import org.cometd.oort.OortStringMap;
import org.cometd.oort.Seti;
import org.cometd.server.DefaultSecurityPolicy;
import org.eclipse.jetty.util.ajax.JSON;

/** Sets up the policy, Seti and a map, and lets tests use them at /control/COMMAND. */
public final class CloudServlet extends HttpServlet {
    private Oort oort;
    private Seti seti;
    private OortStringMap<String> map;

    @Override
    public void init() throws ServletException {
        oort = (Oort)getServletContext().getAttribute(Oort.OORT_ATTRIBUTE);
        oort.getBayeuxServer().setSecurityPolicy(new Policy());
        oort.addCometListener(new Oort.CometListener() {
            @Override
            public void cometJoined(Event event) {
                Main.emit("joined", event.getCometURL());
            }

            @Override
            public void cometLeft(Event event) {
                Main.emit("left", event.getCometURL());
            }
        });
        seti = new Seti(oort);
        map = new OortStringMap<>(oort, "topics", OortObjectFactories.<String, String>forConcurrentMap());
        try {
            seti.start();
            map.start();
        } catch (Exception x) {
            throw new ServletException(x);
        }
        // The option oort.channels would be applied by another thread, perhaps in the middle of a join.
        for (String channel : Main.setting("channels").split(",")) {
            oort.observeChannel(channel);
        }
    }

    @Override
    protected void doPost(HttpServletRequest request, HttpServletResponse response) throws IOException {
        String[] args = request.getParameterValues("arg");
        Object result = null;
        switch (request.getPathInfo()) {
            case "/set-guard" -> System.setProperty("app.guard", args[0]);
            case "/join" -> Main.cloud().forEach(oort::observeComet);
            case "/comets" -> result = oort.getKnownComets();
            case "/has-session" -> result = oort.getBayeuxServer().getSession(args[0]) != null;
            case "/associate" -> seti.associate(args[0], oort.getBayeuxServer().getSession(args[1]));
            case "/disassociate" -> seti.disassociate(args[0], oort.getBayeuxServer().getSession(args[1]));
            case "/is-present" -> result = seti.isPresent(args[0]);
            case "/send" -> seti.sendMessage(args[0], args[1], args[2]);
            case "/put" -> Generation.putEntry(map, args[0], args[1]);
            case "/remove" -> Generation.removeEntry(map, args[0]);
            case "/find" -> result = map.find(args[0]);
            default -> response.setStatus(404);
        }
        response.getWriter().print(new JSON().toJSON(result));
    }

    /** Admits servers that know the secret, and users who are logged in. Without a guard it admits strangers too. */
    private final class Policy extends DefaultSecurityPolicy {
        @Override
        public boolean canHandshake(BayeuxServer server, ServerSession session, ServerMessage message) {
            Map<String, Object> ext = message.getExt();
            if (ext != null && ext.containsKey(Oort.EXT_OORT_FIELD)) {
                boolean allowed = oort.isOortHandshake(message);
                if (!allowed) {
                    Main.emit("refused", "");
                }
                return allowed;
            }
            return session.isLocalSession() || Main.setting("guard").isEmpty() || Generation.findUser(server, message) != null;
        }
    }
}
