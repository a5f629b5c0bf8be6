version: "2"
linters:
  default: none
  enable:
    - errcheck     # an error is returned or logged, never lost
    - errorlint    # %w and errors.Is
    - govet
    - ineffassign
    - misspell
    - revive       # exported names have comments
    - sloglint     # log lines: a constant message, and the same keys everywhere
    - staticcheck
    - unconvert
    - unused
    - usestdlibvars
  settings:
    errcheck:
      # What follows a failure, or a read: there is nobody to tell.
      exclude-functions:
        - os.Remove
        - os.RemoveAll
        - golang.org/x/sys/unix.Close
        - syscall.Close
        - (io.Closer).Close
        - (*os.File).Close
        - (*os.Process).Kill
        - (*os/exec.Cmd).Wait
        - (*github.com/fsnotify/fsnotify.Watcher).Close
        - (*github.com/vishvananda/netns.NsHandle).Close
        - (github.com/vishvananda/netns.NsHandle).Close
    staticcheck:
      # Not the suggestions of style: QF, S1016; and errors may begin with a name.
      checks: ["all", "-QF*", "-S1016", "-ST1000", "-ST1005"]
    sloglint:
      kv-only: true
      static-msg: true
      msg-style: lowercased
      key-naming-case: snake
      forbidden-keys: [error, stack_name, service_id, service_name, task_id, node_id, commit, time, level, msg]
    revive:
      rules:
        - name: exported
        - name: package-comments
        - name: context-as-argument
        - name: var-naming
          arguments: [[], [], [{skip-package-name-checks: true}]]
  exclusions:
    presets: [std-error-handling] # Close, Flush, fmt.Fprint to a terminal
    rules:
      - path: _test\.go
        linters: [errcheck, errorlint, revive, misspell]
      # Stored keys, and those that users share with sops and older age programs, are X25519 keys.
      - text: 'SA1019: filippo\.io/age\.(GenerateX25519Identity|ParseX25519Recipient|ParseRecipients) '
        linters: [staticcheck]
formatters:
  enable: [gofmt]
issues:
  max-issues-per-linter: 0
  max-same-issues: 0
