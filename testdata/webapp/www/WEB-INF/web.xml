<?xml version="1.0" encoding="UTF-8"?>
<web-app xmlns="http://java.sun.com/xml/ns/javaee" version="3.0" metadata-complete="true">
  <filter>
    <filter-name>login</filter-name>
    <filter-class>halley.LoginFilter</filter-class>
    <async-supported>true</async-supported>
  </filter>
  <filter-mapping>
    <filter-name>login</filter-name>
    <url-pattern>/cometd/*</url-pattern>
  </filter-mapping>

  <servlet>
    <servlet-name>cometd</servlet-name>
    <servlet-class>org.cometd.server.CometDServlet</servlet-class>
    <init-param><param-name>timeout</param-name><param-value>${timeout}</param-value></init-param>
    <init-param><param-name>maxInterval</param-name><param-value>${maxInterval}</param-value></init-param>
    <init-param><param-name>ws.cometdURLMapping</param-name><param-value>/cometd/*,/oort/*</param-value></init-param>
    <!-- 2.9: <init-param><param-name>transports</param-name> -->
    <!-- 2.9: <param-value>org.cometd.websocket.server.WebSocketTransport</param-value></init-param> -->
    <load-on-startup>1</load-on-startup>
    <async-supported>true</async-supported>
  </servlet>
  <!-- Other servers have no login, so they need a way past the filter. The policy checks their secret. -->
  <servlet-mapping>
    <servlet-name>cometd</servlet-name>
    <url-pattern>/cometd/*</url-pattern>
    <url-pattern>/oort/*</url-pattern>
  </servlet-mapping>

  <servlet>
    <servlet-name>oort</servlet-name>
    <servlet-class>org.cometd.oort.OortStaticConfigServlet</servlet-class>
    <init-param><param-name>oort.url</param-name><param-value>${url}</param-value></init-param>
    <init-param><param-name>oort.secret</param-name><param-value>${secret}</param-value></init-param>
    <!-- 8: <init-param><param-name>clientTransportFactories</param-name> -->
    <!-- 8: <param-value>org.cometd.client.websocket.jakarta.WebSocketTransport$Factory,halley.PollingFactory</param-value></init-param> -->
    <load-on-startup>2</load-on-startup>
  </servlet>

  <servlet>
    <servlet-name>cloud</servlet-name>
    <servlet-class>halley.CloudServlet</servlet-class>
    <load-on-startup>3</load-on-startup>
  </servlet>
  <servlet-mapping>
    <servlet-name>cloud</servlet-name>
    <url-pattern>/control/*</url-pattern>
  </servlet-mapping>

  <servlet>
    <servlet-name>user</servlet-name>
    <servlet-class>halley.UserServlet</servlet-class>
  </servlet>
  <servlet-mapping>
    <servlet-name>user</servlet-name>
    <url-pattern>/login</url-pattern>
    <url-pattern>/chat</url-pattern>
    <url-pattern>/whoami</url-pattern>
    <url-pattern>/slow</url-pattern>
    <url-pattern>/upload</url-pattern>
  </servlet-mapping>

  <servlet>
    <servlet-name>backend</servlet-name>
    <servlet-class>halley.BackendServlet</servlet-class>
  </servlet>
  <servlet-mapping>
    <servlet-name>backend</servlet-name>
    <url-pattern>/halley</url-pattern>
  </servlet-mapping>
</web-app>
