package halley;

import java.io.IOException;
import java.io.InputStream;
import java.io.OutputStream;
import java.util.concurrent.Semaphore;
import javax.servlet.http.HttpServlet;
import javax.servlet.http.HttpServletRequest;
import javax.servlet.http.HttpServletResponse;
import javax.servlet.http.HttpSession;

/** The login, which lives in this server's servlet session alone, and the pages that need it. */
public final class UserServlet extends HttpServlet {
    /** Each request for /slow waits for a permit. */
    static final Semaphore FINISH = new Semaphore(0);

    static Object findUser(HttpServletRequest request) {
        HttpSession session = request.getSession(Main.setting("guard").equals("session"));
        return session == null ? null : session.getAttribute("user");
    }

    @Override
    protected void service(HttpServletRequest request, HttpServletResponse response) throws IOException {
        String path = request.getServletPath();
        response.setHeader("X-Server", Main.setting("name"));
        response.setContentType(path.equals("/chat") ? "text/html" : "text/plain");
        if (path.equals("/login")) {
            request.getSession().setAttribute("user", request.getParameter("user"));
            response.setStatus(303);
            response.setHeader("Location", "chat");
        } else if (findUser(request) == null) {
            response.sendError(401);
        } else if (path.equals("/whoami")) {
            response.getWriter().print(findUser(request));
        } else if (path.equals("/slow")) {
            Main.emit("slow", request.getRequestURI());
            FINISH.acquireUninterruptibly();
            response.getWriter().print(findUser(request));
        } else if (path.equals("/upload")) {
            response.getWriter().print(request.getInputStream().transferTo(OutputStream.nullOutputStream()));
        } else {
            try (InputStream page = getServletContext().getResourceAsStream("/WEB-INF/chat.html")) {
                page.transferTo(response.getOutputStream());
            }
        }
    }
}
