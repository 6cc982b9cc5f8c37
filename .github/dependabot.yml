version: 2
updates:
  - package-ecosystem: gomod
    directory: /
    schedule:
      interval: weekly
    groups:
      # The store reads the NATS server's private file format, and only ".ci/run full" tests that thoroughly.
      # Before you merge this group, start the CI workflow by hand on its branch, which runs the job "full".
      nats-needs-full-ci:
        patterns: ["github.com/nats-io/*"]
      # A newer compress fails TestImportersCanWriteCompressedMessages, and a newer fasthttp needs it. In a group of their
      # own, the two do not hold up the group "go". nats-server 2.15.4 needs that compress too, so its update has to wait.
      compress-and-fasthttp:
        patterns: ["github.com/klauspost/compress", "github.com/valyala/fasthttp"]
      go:
        patterns: ["*"]
        exclude-patterns: ["github.com/nats-io/*", "github.com/klauspost/compress", "github.com/valyala/fasthttp"]

  # The tools that check and test our JavaScript; comet/js itself has no dependencies. The other folders in testdata
  # pin particular versions of CometD and Faye on purpose, and must not be updated.
  - package-ecosystem: npm
    directories:
      - /.ci/js
      - /testdata/clients/browser
      - /testdata/clients/react
      - /testdata/clients/resume
    schedule:
      interval: monthly
    groups:
      npm:
        patterns: ["*"]

  # The plugins that build and check the extension for Java. It is built against the oldest CometD that it supports.
  - package-ecosystem: maven
    directory: /comet/java
    schedule:
      interval: monthly
    ignore:
      - dependency-name: "org.cometd.java:*"
      - dependency-name: "org.eclipse.jetty:*"
    groups:
      maven:
        patterns: ["*"]

  - package-ecosystem: github-actions
    directory: /
    schedule:
      interval: monthly
    groups:
      actions:
        patterns: ["*"]

  # Dependabot may not see an image that an ARG names, such as BUILDER. Raise that one together with Go in go.mod.
  - package-ecosystem: docker
    directory: /
    schedule:
      interval: monthly
