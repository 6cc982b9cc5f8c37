package cli

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"
)

// helpWidth is the column at which help texts wrap.
const helpWidth = 80

// helpFooter is the end of the help of every command.
const helpFooter = `
Exit status: 0 success, 1 failure, 2 invalid arguments or settings.

SIGTERM or SIGINT (Ctrl-C) stops a command gracefully, with status 0, or 1 if
its work was not finished. A second signal, at least half a second later, stops
it immediately, with status 1.
`

func (p *Program) runHelp(call Call, args []string) int {
	if len(args) == 0 || isHelp(args[0]) {
		p.writeHelp(call.Stdout)
		return ExitDone
	}
	cmd, ok := p.findCommand(args[0])
	if !ok {
		return p.reportError(call, p.unknownCommand(args[0]))
	}
	p.writeCommandHelp(call.Stdout, cmd)
	return ExitDone
}

// writeHelp fits on a screen: the example and the common settings of the default command, and all commands.
func (p *Program) writeHelp(w io.Writer) {
	var b strings.Builder
	fmt.Fprintf(&b, "%s: %s\n\nUsage: %s [COMMAND] [FLAGS] [ARGUMENTS]\n", p.Name, p.Brief, p.Name)
	if cmd, _ := p.findCommand(p.Default); len(cmd.Guide.Common) > 0 {
		fmt.Fprintf(&b, "\n%s\n\nCommon settings:\n", cmd.Guide.Example)
		s := cmd.declaredSettings()
		var rows [][2]string
		for _, c := range cmd.Guide.Common {
			rows = append(rows, [2]string{"--" + c.Name + " " + s.mustFind(c.Name).unit, c.Brief})
		}
		writeColumns(&b, rows)
	}
	b.WriteString("\nCommands:\n")
	var rows [][2]string
	for _, cmd := range p.allCommands() {
		brief, _, _ := strings.Cut(strings.TrimSuffix(cmd.Brief, "."), ". ")
		if cmd.Name == p.Default {
			brief += ". This is the default command"
		}
		rows = append(rows, [2]string{cmd.Name, brief + "."})
	}
	writeColumns(&b, rows)
	fmt.Fprintf(&b, "\nRun %s COMMAND --help for details; %[1]s %s --help has all settings.\n", p.Name, p.Default)
	fmt.Fprint(w, b.String())
}

// writeColumns writes names, and their texts beside them.
func writeColumns(b *strings.Builder, rows [][2]string) {
	width := 0
	for _, row := range rows {
		width = max(width, len(row[0]))
	}
	for _, row := range rows {
		var text strings.Builder
		writeWrapped(&text, strings.Repeat(" ", width+4), row[1])
		fmt.Fprintf(b, "  %-*s  %s", width, row[0], strings.TrimLeft(text.String(), " "))
	}
}

// writeCommandHelp shows a command with all its settings.
func (p *Program) writeCommandHelp(w io.Writer, cmd Command) {
	s := cmd.declaredSettings()
	name := cmd.Name
	if name == p.Default {
		name = "[" + name + "]"
	}
	var b strings.Builder
	fmt.Fprintf(&b, "%s\n\nUsage: %s", cmd.Brief, strings.TrimSpace(p.Name+" "+name+" [FLAGS] "+cmd.Args))
	b.WriteString("\n")
	if cmd.ConfigFile {
		b.WriteString("\nFlags override environment variables, which override the --config file.\n")
	}
	if s.canReload() {
		b.WriteString("\nSIGHUP reloads the settings, and so does a change of the file. Settings that\nneed a restart say so below.\n")
	}
	b.WriteString(s.flagFormats())
	groups, secrets := cmd.Guide.groupSettings(s)
	for _, g := range groups {
		fmt.Fprintf(&b, "\n%s:\n", g.title)
		for _, set := range g.settings {
			fmt.Fprintf(&b, "  --%s\n", set.helpHeading())
			text := set.helpText()
			if s.canReload() && !set.reloads && set.name != configName {
				text += " Needs a restart."
			}
			writeWrapped(&b, "      ", text)
		}
	}
	if len(secrets) > 0 {
		b.WriteString("\nSecrets, set by an environment variable. Append _FILE to its name to read the\nsecret from a file:\n")
		for _, set := range secrets {
			heading := set.envName()
			if set.alsoFlag {
				heading += ", or --" + set.name + " " + set.unit
			}
			fmt.Fprintf(&b, "  %s\n", heading)
			writeWrapped(&b, "      ", set.usage)
		}
	}
	b.WriteString(helpFooter)
	fmt.Fprint(w, b.String())
}

// valueFormat explains a format of values.
type valueFormat struct {
	flag string // on the command line
	file string // in the file
	has  func(*Setting) bool
}

var valueFormats = []valueFormat{
	{"DURATION is like 30d, 1m30s or 500ms. A bare number means milliseconds.", "DURATION is like 30d, 1m30s or 500ms. A bare number means milliseconds.",
		func(set *Setting) bool { return set.unit == "DURATION" }},
	{"SECONDS is a number of seconds, or a duration like 30d.", "SECONDS is a number of seconds, or a duration like 30d.",
		func(set *Setting) bool { return set.unit == "SECONDS" }},
	{"BYTES is a number, optionally with a unit like KiB or GB.", "BYTES is a number, optionally with a unit like KiB or GB.",
		func(set *Setting) bool { return set.unit == "BYTES" }},
	{"Separate the entries of a list with commas, or repeat the flag.", "Lists are [A, B], or one line with a dash per entry.",
		func(set *Setting) bool { return set.isList }},
	{"Turn a switch off with --SWITCH=false.", "",
		func(set *Setting) bool { return set.isBool && set.defaultText == "true" }},
}

// flagFormats returns the formats for the help.
func (s *Settings) flagFormats() string {
	var text []string
	for _, f := range valueFormats {
		if slices.ContainsFunc(s.list, f.has) {
			text = append(text, f.flag)
		}
	}
	if text == nil {
		return ""
	}
	var b strings.Builder
	b.WriteString("\n")
	writeWrapped(&b, "", strings.Join(text, " "))
	return b.String()
}

// fileFormats returns the formats for the example file.
func (s *Settings) fileFormats() []string {
	var text []string
	for _, f := range valueFormats {
		if f.file != "" && slices.ContainsFunc(s.list, f.has) {
			text = append(text, f.file)
		}
	}
	return text
}

// declaredSettings declares the command's settings again, for help only.
func (c Command) declaredSettings() *Settings {
	s := &Settings{}
	c.Declare(s)
	if c.ConfigFile {
		s.declareConfig(new(string), c.fileOwner)
	}
	return s
}

func (set *Setting) helpHeading() string {
	h := strings.TrimSpace(set.name + " " + set.unit)
	if !set.noEnv {
		h += "   " + set.envName()
	}
	return h
}

// helpText returns the usage with the default. Other names are not shown.
func (set *Setting) helpText() string {
	text := set.usage
	if set.defaultText != "" {
		text += " Default: " + set.defaultText + "."
	}
	return text
}

// writeWrapped writes text in lines that begin with indent.
func writeWrapped(b *strings.Builder, indent, text string) {
	column := 0
	for _, word := range strings.Fields(text) {
		switch {
		case column == 0:
			b.WriteString(indent)
			column = len(indent)
		case column+1+len(word) > helpWidth:
			b.WriteString("\n" + indent)
			column = len(indent)
		default:
			b.WriteString(" ")
			column++
		}
		b.WriteString(word)
		column += len(word)
	}
	b.WriteString("\n")
}

// Table writes the settings as a Markdown table for the documentation: value, default, whether they
// can be reloaded, and meaning.
func (s *Settings) Table(w io.Writer) {
	var b strings.Builder
	reload := s.canReload()
	b.WriteString("| setting | value | default |")
	if reload {
		b.WriteString(" reload |")
	}
	b.WriteString(" meaning |\n|---|---|---|")
	if reload {
		b.WriteString("---|")
	}
	b.WriteString("---|\n")
	for _, set := range s.list {
		if set.name == configName || set.secret {
			continue
		}
		cells := []string{"`" + set.name + "`", cmp.Or(set.unit, "switch"), "none"}
		if set.defaultText != "" {
			cells[2] = "`" + set.defaultText + "`"
		}
		if reload {
			cells = append(cells, map[bool]string{true: "yes", false: "no"}[set.reloads])
		}
		cells = append(cells, set.usage)
		for i, cell := range cells {
			cells[i] = strings.ReplaceAll(cell, "|", `\|`)
		}
		fmt.Fprintf(&b, "| %s |\n", strings.Join(cells, " | "))
	}
	fmt.Fprint(w, b.String())
}
