package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"slices"
	"strings"
	"syscall"
)

// Exit statuses of a program.
const (
	ExitDone   = 0
	ExitFailed = 1
	ExitUsage  = 2
)

// Program is a set of commands under one name.
type Program struct {
	// Name is the name of the program in messages and help.
	Name string
	// Brief describes the program in one line.
	Brief string
	// Default is the command to run if none is given. `config` checks and shows its settings.
	Default string
	// Commands in the order of the help. `help`, `version` and, if the default command reads a
	// file, `config` are added.
	Commands []Command
	// Sister is a program that often runs in the same environment.
	Sister Sister
}

// Command is one command of a program.
type Command struct {
	// Name is the name of the command.
	Name string
	// Args describes the arguments after the flags, for the help: "URL CHANNEL...".
	Args string
	// Brief describes the command in one line.
	Brief string
	// MinArgs and MaxArgs limit the number of these arguments. A negative MaxArgs means no limit.
	MinArgs, MaxArgs int
	// ConfigFile is set for a command that reads the YAML file of --config. The file belongs to the default command.
	// Another command takes from it the settings that both have.
	ConfigFile bool
	// Server is set for a command that serves clients, and must not wait for the reader of its log. Its Stderr is a
	// bounded queue, SIGPIPE does not end it, and it has to call [Call.LogWarnings].
	Server bool
	// Guide begins the help of a command with many settings. Others need none.
	Guide Guide
	// Declare binds the settings and returns the action. It is also called for the help, so it must
	// have no other effect.
	Declare func(s *Settings) Action

	fileOwner *Command // the default command, if this is another one that reads its file
}

// Action is what a command does once its settings have been read.
type Action struct {
	// Check returns what is wrong with the settings together. Its joined errors are reported along
	// with the other mistakes. Nil if there is nothing to check.
	Check func() error
	// Run does the work until it is done or ctx ends.
	Run func(ctx context.Context, call Call) error
}

// Call is one call of a program or command.
type Call struct {
	// Args are all arguments for a program, and those after the flags for a command.
	Args []string
	// LookupEnv looks up an environment variable like os.LookupEnv.
	LookupEnv func(name string) (string, bool)
	// Environ lists the environment like os.Environ, for warnings about misspelt names. Nil
	// disables them.
	Environ []string
	// Stdout and Stderr are the program's. Those of a command escape control characters, and its Stderr hides
	// the passwords of URLs.
	Stdout, Stderr io.Writer

	reload func(declare func(*Settings) Action) error // see ReloadSettings

	warn     func(string) // prints a warning
	warnings []string     // see LogWarnings
}

// ReloadSettings reads the command's settings again, from the same flags and environment and the current
// file, into the variables that declare binds, and checks them. See [Mistakes] for the error.
func (c Call) ReloadSettings(declare func(*Settings) Action) error {
	if c.reload == nil {
		return errors.New("settings: this command cannot reload them")
	}
	return c.reload(declare)
}

// Main runs the program with the arguments, environment and streams of this process until it is
// done or receives a signal, and returns the exit status.
func (p *Program) Main() int {
	limitMemory()
	ctx, stop := SignalContext(context.Background())
	defer stop()
	return p.Run(ctx, Call{Args: os.Args[1:], LookupEnv: os.LookupEnv, Environ: os.Environ(), Stdout: os.Stdout, Stderr: os.Stderr})
}

// Run runs the command of a call and returns the exit status. Errors go to call.Stderr.
func (p *Program) Run(ctx context.Context, call Call) int {
	call.Stdout, call.Stderr = output{w: call.Stdout}, output{w: call.Stderr, redacts: true}
	name, args := p.Default, call.Args
	if len(args) > 0 && !strings.HasPrefix(args[0], "-") {
		name, args = args[0], args[1:]
	} else if len(args) > 0 && isHelp(args[0]) {
		p.writeHelp(call.Stdout)
		return ExitDone
	} else if len(args) > 0 && isVersion(args[0]) {
		name, args = versionCommandName, args[1:]
	}
	if name == "help" {
		return p.runHelp(call, args)
	}
	cmd, ok := p.findCommand(name)
	if !ok {
		return p.reportError(call, p.unknownCommand(name))
	}
	call.Args = args
	if cmd.Server {
		signal.Ignore(syscall.SIGPIPE)
		queue := &logQueue{w: Unescaped(call.Stderr)}
		defer queue.flush()
		call.Stderr = output{w: queue, redacts: true}
	}
	return p.reportError(call, p.runCommand(ctx, cmd, call))
}

func (p *Program) runCommand(ctx context.Context, cmd Command, call Call) error {
	call.warn = p.warningPrinter(cmd.Name, call)
	src := source{args: call.Args, env: call.LookupEnv, file: cmd.ConfigFile, fileOwner: cmd.fileOwner}
	src.warn = func(text string) { call.warnings = append(call.warnings, text) }
	action, rest, err := cmd.loadSettings(src)
	if errors.Is(err, errHelp) {
		p.writeCommandHelp(call.Stdout, cmd)
		return nil
	}
	p.warnUnusedEnvVars(cmd, call, src.warn)
	if willHaveLog := cmd.Server && err == nil; !willHaveLog {
		for _, text := range call.warnings {
			call.warn(text)
		}
	}
	if err != nil {
		return err
	}
	call.Args = rest
	src.warn = nil // the environment does not change, so reloads need not warn again
	call.reload = func(declare func(*Settings) Action) error {
		next := cmd
		next.Declare = declare
		_, _, err := next.loadSettings(src)
		return err
	}
	err = action.Run(withProxies(ctx, call.LookupEnv, call.warn), call)
	if ctx.Err() != nil && errors.Is(err, context.Canceled) {
		return nil // stopping on request is not a failure
	}
	var usage *usageError
	if errors.As(err, &usage) {
		usage.command = cmd.Name
	}
	return err
}

// loadSettings reads and checks the command's settings and arguments. Its error is errHelp or a *mistakes.
func (c Command) loadSettings(src source) (action Action, rest []string, err error) {
	settings := &Settings{}
	action = c.Declare(settings)
	rest, err = settings.load(src)
	if errors.Is(err, errHelp) {
		return action, nil, err
	}
	if !settings.argsAmbiguous {
		err = errors.Join(err, c.checkArgCount(rest))
	}
	// Check sees defaults for unreadable values and may report spurious mistakes, but withholding a real
	// one would cost the user another start. Skip it only if a whole source was unreadable, when nearly all
	// its findings would be spurious.
	if action.Check != nil && !settings.sourceUnreadable {
		err = errors.Join(err, action.Check())
	}
	if err == nil && settings.noBreakSpace != nil {
		settings.tolerated = append(settings.tolerated, settings.noBreakSpace)
	}
	for _, warning := range settings.Warnings() {
		src.warnf("%s", warning)
	}
	if err != nil {
		err = &mistakes{command: c.Name, err: errors.Join(err, settings.noBreakSpace)}
	}
	return action, rest, err
}

func (c Command) checkArgCount(args []string) error {
	switch {
	case len(args) < c.MinArgs:
		return fmt.Errorf("too few arguments: %s needs %s", c.Name, c.Args)
	case c.MaxArgs >= 0 && len(args) > c.MaxArgs:
		return fmt.Errorf("unexpected argument %q", args[c.MaxArgs])
	}
	return nil
}

// findCommand finds a command by name.
func (p *Program) findCommand(name string) (Command, bool) {
	for _, cmd := range p.allCommands() {
		if cmd.Name == name {
			return cmd, true
		}
	}
	return Command{}, false
}

func (p *Program) allCommands() []Command {
	all := slices.Clone(p.Commands)
	owner := slices.IndexFunc(all, func(cmd Command) bool { return cmd.Name == p.Default && cmd.ConfigFile })
	if owner >= 0 {
		for i := range all {
			if i != owner && all[i].ConfigFile {
				all[i].fileOwner = &p.Commands[owner]
			}
		}
		all = append(all, p.configCommand(all[owner]))
	}
	return append(all, p.versionCommand())
}

func (p *Program) unknownCommand(name string) error {
	var names []string
	for _, cmd := range p.allCommands() {
		names = append(names, cmd.Name)
	}
	hint := "commands: " + strings.Join(names, ", ")
	if near := closestName(name, names); near != "" {
		hint = "did you mean " + near + "?"
	}
	return Usagef("unknown command %q: %s", name, hint)
}

// reportError prints err, if any, and returns the exit status for it.
func (p *Program) reportError(call Call, err error) int {
	var wrong *mistakes
	var usage *usageError
	switch {
	case err == nil:
		return ExitDone
	case errors.As(err, &wrong):
		fmt.Fprintf(call.Stderr, "%s %s: %v\nSee %s %s --help.\n", p.Name, wrong.command, wrong, p.Name, wrong.command)
		return ExitUsage
	case errors.As(err, &usage):
		who := strings.TrimSpace(p.Name + " " + usage.command)
		fmt.Fprintf(call.Stderr, "%s: %v\nSee %s --help.\n", who, err, who)
		return ExitUsage
	}
	// Errors from the package that the program is named after may already have this prefix.
	fmt.Fprintf(call.Stderr, "%s: %s\n", p.Name, strings.TrimPrefix(err.Error(), p.Name+": "))
	if own, ok := errors.AsType[statusError](err); ok {
		return own.status
	}
	return ExitFailed
}

// WithStatus returns an error with which the program exits with another status than [ExitFailed].
func WithStatus(status int, err error) error { return statusError{err, status} }

type statusError struct {
	error
	status int
}
