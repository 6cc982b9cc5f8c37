package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
)

// configCommandName is the name of the command for configuration files.
const configCommandName = "config"

// configUsage is the help of --config.
const configUsage = "YAML file with settings. config --example prints one."

// configCommand returns the command `config` for the settings of another command.
func (p *Program) configCommand(of Command) Command {
	return Command{
		Name:  configCommandName,
		Args:  "--check FILE | --example",
		Brief: "Check a configuration file, or print an example of one.",
		Declare: func(s *Settings) Action {
			var check string
			var example bool
			s.String(&check, "check", "FILE", "Read FILE as "+of.Name+" would, with the current environment, and report all "+
				"errors. The exit status is 1 if there are any.").NoEnv()
			s.Bool(&example, "example", "Print a file with every setting, its unit, default and purpose, and whether a change needs a restart.").NoEnv()
			return Action{
				Check: func() error {
					if !s.isUnreadable("check") && (check == "") == !example {
						return errors.New("give either --check FILE or --example")
					}
					return nil
				},
				Run: func(_ context.Context, call Call) error {
					if example {
						p.writeExample(call.Stdout, of)
						return nil
					}
					if err := of.checkFile(check, call, p.warningPrinter(configCommandName, call)); err != nil {
						// The command line itself is valid, so the status is ExitFailed.
						return errors.New(prefixWithFile(check, err))
					}
					fmt.Fprintf(call.Stdout, "%s: no mistakes\n", check)
					return nil
				},
			}
		},
	}
}

// checkFile reads the file as the command would, without running it.
func (c Command) checkFile(path string, call Call, warn func(string)) error {
	_, _, err := c.loadSettings(source{args: []string{"--" + configName + "=" + path}, env: call.LookupEnv, file: true, warn: warn, strict: true})
	return err
}

// prefixWithFile puts the name of a file before the mistakes in it, unless a single one names it already.
func prefixWithFile(path string, err error) string {
	if m, ok := errors.AsType[*mistakes](err); ok && m.inFile() {
		return err.Error()
	}
	return path + ": " + err.Error()
}

// writeExample writes a YAML file with every setting. Most are commented out and show their default.
func (p *Program) writeExample(w io.Writer, cmd Command) {
	var b strings.Builder
	fmt.Fprintf(&b, "# Settings of %s %s. Flags and environment variables override this file.\n", p.Name, cmd.Name)
	s := cmd.declaredSettings()
	for _, form := range s.fileFormats() {
		writeWrapped(&b, "# ", form)
	}
	groups, secrets := cmd.Guide.groupSettings(s)
	if len(secrets) > 0 { // a cloud needs them as much as the common settings
		groups = slices.Insert(groups, min(1, len(groups)), group{"Secrets", secrets})
	}
	for _, g := range groups {
		fmt.Fprintf(&b, "\n# ---- %s ----\n", g.title)
		for _, set := range g.settings {
			if set.name != configName {
				set.writeExample(&b, s.canReload())
			}
		}
	}
	fmt.Fprint(w, b.String())
}

func (set *Setting) writeExample(b *strings.Builder, reload bool) {
	b.WriteString("\n")
	writeWrapped(b, "# ", set.usage)
	if note := set.exampleNote(reload); note != "" {
		fmt.Fprintf(b, "# %s\n", note)
	}
	switch {
	case set.secret:
		fmt.Fprintf(b, "# A secret: set %s or %[1]s_FILE.\n", set.envName())
	case set.active:
		fmt.Fprintf(b, "%s: %s\n", set.name, set.yamlExample())
	default:
		fmt.Fprintf(b, "#%s: %s\n", set.name, set.yamlExample())
	}
}

// exampleNote returns the unit of a setting, and whether a change needs a restart.
func (set *Setting) exampleNote(reload bool) string {
	var notes []string
	switch {
	case set.isBool:
		notes = append(notes, "Value: true or false.")
	case set.isList:
		notes = append(notes, "Value: a list of "+strings.TrimSuffix(set.unit, ",...")+".")
	case set.unit != "":
		notes = append(notes, "Value: "+set.unit+".")
	}
	switch {
	case reload && set.reloads:
		notes = append(notes, "Can be reloaded.")
	case reload:
		notes = append(notes, "Needs a restart.")
	}
	return strings.Join(notes, " ")
}

// canReload reports whether any setting can be reloaded.
func (s *Settings) canReload() bool {
	return slices.ContainsFunc(s.list, func(set *Setting) bool { return set.reloads })
}

// yamlExample returns the example or the default as a YAML value.
func (set *Setting) yamlExample() string {
	value := cmp.Or(set.sample, set.defaultText)
	if set.isList {
		items := splitList(value)
		for i, item := range items {
			items[i] = quoteYAML(item)
		}
		return "[" + strings.Join(items, ", ") + "]"
	}
	if set.isBool {
		return value
	}
	return quoteYAML(value)
}

// quoteYAML returns a YAML scalar, in double quotes unless it is a plain word or an integer.
func quoteYAML(text string) string {
	plain := text != "" && text != "true" && text != "false" && text != "null"
	for _, c := range text {
		plain = plain && ((c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9') || c == '-' || c == '_')
	}
	if _, err := strconv.Atoi(text); err == nil || (plain && text[0] != '-') {
		return text
	}
	return fmt.Sprintf("%q", text)
}
