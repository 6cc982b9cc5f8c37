// Package cli is the command line of both programs: commands, settings, help, exit status,
// signals, the log, the port file, and the format of addresses and keys.
//
// A Program is a table of Commands. A command declares each of its settings once, by binding a
// variable that holds the default, usually a field of a package's Config:
//
//	Declare: func(s *cli.Settings) cli.Action {
//		cfg := comet.Default()
//		s.Duration(&cfg.Timeout, "timeout", "How long to hold a /meta/connect.")
//		return cli.Action{Check: cfg.Validate, Run: func(ctx context.Context, call cli.Call) error { ... }}
//	}
//
// The declaration can also give the default and the range of the setting, and say that it can be reloaded (see [Declared]).
// [Settings.Topic] groups the declarations that follow it.
//
// A setting is read from four sources. The first one that has it wins:
//
//	--max-interval 10s            flag
//	HALLEY_MAX_INTERVAL=10s       environment variable; an empty one counts as unset
//	max-interval: 10s             YAML file named by --config or HALLEY_CONFIG, if the command has one
//	                              default: the value of the variable after its declaration
//
// Keys of the file may also be spelled as in CometD: maxInterval for max-interval,
// ws.idleTimeout for ws-idle-timeout.
//
// Files are in UTF-8, or in UTF-16 with a byte order mark (see package files). The words of a
// choice are not case-sensitive. YAML is refused if it has more than 100 levels, 500,000 punctuation marks
// or 4 MiB of expanded aliases, because parsing it could exhaust the memory (see package yamlfile).
//
// Secrets are set only by environment variables: HALLEY_OORT_SECRET holds the secret, or
// HALLEY_OORT_SECRET_FILE the name of a file with it. White space around it is not part of it,
// nor is a byte order mark. A secret in UTF-16 without that mark is refused.
// If neither is set, HALLEY_OORT_SECRET_AUTO_FILE may name a file, which is created with a random
// secret if it is missing. No message contains a secret. See also [Setting.AlsoFlag].
//
// A duration is written as in Go (1m30s), with days (30d), or as a number of milliseconds, a size as a number of
// bytes, KiB, MB and so on. The entries of a list are separated by commas; a flag can be repeated,
// and the file can have a YAML sequence.
//
// All mistakes in all sources are reported at once, even those in values that another source
// overrides, each with its setting and source:
//
//	--timeout: "soon" is not a duration ...
//	HALLEY_PLACE: "best" is not one of auto, load, ip
//	halley.yaml:7: lisen: unknown setting; did you mean listen?
//
// Those in the file come first, in the order of its lines. If nothing in the file can be read,
// this is the only mistake reported for it, and settings are not checked against each other.
//
// A setting can have additional names (Settings.Alias, Settings.FormerName), which work in all
// sources. Flags and keys that set it to different values by different names are a mistake. For
// variables, which programs may share, there is a warning instead. A variable that may be meant
// for another program comes after the file, if it is used at all (Settings.Borrow).
//
// There are also warnings for variables whose name looks misspelt, and for those that only the
// program's sister reads. Settings.Warnings has those about values and the file.
//
// The exit status is 0 for success, 1 for failure and 2 for invalid arguments or settings.
//
// Program.Main has a goroutine that waits for signals, and a server's log has one while lines wait to be written. Only
// a Call's streams may be used by several goroutines at once.
package cli
