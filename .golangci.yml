# golangci-lint v2; the version is pinned in .ci/lib/setup.sh.
version: "2"

run:
  timeout: 10m
  build-tags: [e2e, bounds, full]

issues:
  # All of them at once.
  max-issues-per-linter: 0
  max-same-issues: 0

linters:
  # govet is missing because .ci/run calls go vet itself.
  default: none
  enable:
    - bodyclose
    - copyloopvar
    - durationcheck
    - errcheck
    - errorlint
    - forbidigo
    - gocheckcompilerdirectives
    - ineffassign
    - intrange
    - makezero
    - misspell
    - nilerr
    - nolintlint
    - reassign
    - revive
    - staticcheck
    - unconvert
    - unparam
    - unused
    - usetesting
    - wastedassign
  settings:
    errcheck:
      exclude-functions:
        # An answer that its reader no longer takes is nobody's loss but the reader's.
        - io.WriteString(net/http.ResponseWriter)
        - (*encoding/json.Encoder).Encode
        # The standard error is mostly nothing that can be synced.
        - (*go.uber.org/zap.Logger).Sync
    errorlint:
      # An error is wrapped (%w) where a caller may ask for it, and only told (%v)
      # where what lies beneath is nobody's business. Which of them is a decision.
      errorf: false
    forbidigo:
      forbid:
        - pattern: ^synctest\.Test$
          msg: use testenv.Run, which does not crash the race detector
    misspell:
      ignore-rules:
        # "again", of which there may be several.
        - agains
    nolintlint:
      # A line that is let through says by which linter and why.
      require-explanation: true
      require-specific: true
    revive:
      rules:
        - name: blank-imports
        - name: context-as-argument
        - name: error-naming
        - name: error-return
        - name: errorf
        - name: exported
        - name: indent-error-flow
        - name: package-comments
        - name: range
        - name: receiver-naming
        - name: superfluous-else
        - name: time-naming
        - name: unexported-return
        - name: unreachable-code
        - name: var-declaration
    staticcheck:
      checks:
        - all
        # Packages and names: revive's, above.
        - -ST1000
        - -ST1003
        - -ST1020
        - -ST1021
        - -ST1022
        # Rewritings of what is right already; which reads better is seen in its place.
        - -QF*
  exclusions:
    generated: strict
    presets:
      # Close, Remove, Flush and printing to a stream: what they return could only be
      # logged, where nobody can act on it. Where it matters (the port file), it is looked at.
      - std-error-handling
    rules:
      # A deadline on a closed connection fails; the read or write after it says so.
      - linters: [errcheck]
        text: Set(Read|Write)?Deadline
      # A connection that was hijacked or is being thrown away; the peer's reset is the only
      # thing that these change.
      - linters: [errcheck]
        text: SetLinger
      # Constants and error values stand in groups, under a comment that says what they
      # mean ("ErrBusy: so many batches wait already.") or at the end of the line.
      - linters: [revive]
        text: "exported: (comment on )?exported (const|var)"
      # A helper of tests takes what the next test will want to vary.
      - linters: [unparam]
        path: _test\.go
      # Tests send nonsense into closing sockets and signals to ending processes on
      # purpose. What they are about is asserted.
      - linters: [errcheck]
        path: (_test\.go|^e2e/)
      # The answer to an upgrade has no body to close: the socket goes on after it.
      - linters: [bodyclose]
        path: (_test\.go|^e2e/)
formatters:
  enable:
    - gofmt
