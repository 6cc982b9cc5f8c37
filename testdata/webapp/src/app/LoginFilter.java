package halley;

import java.io.IOException;
import javax.servlet.Filter;
import javax.servlet.FilterChain;
import javax.servlet.FilterConfig;
import javax.servlet.ServletException;
import javax.servlet.ServletRequest;
import javax.servlet.ServletResponse;
import javax.servlet.http.HttpServletRequest;
import javax.servlet.http.HttpServletResponse;

/** Keeps requests without a login from the Bayeux endpoint, if the setting "guard" says so. */
public final class LoginFilter implements Filter {
    @Override
    public void doFilter(ServletRequest request, ServletResponse response, FilterChain chain) throws IOException, ServletException {
        switch (UserServlet.findUser((HttpServletRequest)request) == null ? Main.setting("guard") : "") {
            case "filter", "session" -> ((HttpServletResponse)response).sendError(401);
            case "redirect" -> ((HttpServletResponse)response).sendRedirect("/app/index.html");
            default -> chain.doFilter(request, response);
        }
    }

    @Override
    public void init(FilterConfig config) {}

    @Override
    public void destroy() {}
}
