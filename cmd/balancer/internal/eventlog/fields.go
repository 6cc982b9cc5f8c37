package eventlog

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"
)

// serverNames has the names that people know the servers by, for each name in the log.
type serverNames map[string]string

// newServerNames adds the names from the lines to labels, because labels lacks the servers that have been removed.
func newServerNames(lines []Line, labels map[string]string) serverNames {
	names := serverNames{}
	for _, line := range slices.Backward(lines) {
		if server, label := line.text("comet"), line.text("name"); server != "" && label != "" {
			names[server] = label
		}
	}
	maps.Copy(names, labels)
	return names
}

// called returns a server's label, or else its name. A name that is a URL loses its scheme.
func (n serverNames) called(server string) string {
	withoutScheme := strings.TrimPrefix(strings.TrimPrefix(server, "http://"), "https://")
	return cmp.Or(n[server], withoutScheme)
}

// text returns a field as text, or "" if the line does not have the field.
func (l Line) text(key string) string { return valueText(l.Fields[key]) }

func valueText(value any) string {
	switch v := value.(type) {
	case nil:
		return ""
	case float64: // Numbers have this type when the line has been read from JSON.
		return strconv.FormatFloat(v, 'f', -1, 64)
	case []any:
		items := make([]string, len(v))
		for i := range v {
			items[i] = valueText(v[i])
		}
		return strings.Join(items, "; ")
	}
	return fmt.Sprint(value)
}

// number returns a field as a number, or 0 if it is not one.
func (l Line) number(key string) int {
	n, err := strconv.Atoi(l.text(key))
	if err != nil {
		return 0
	}
	return n
}

// clients returns the number of clients that a line about a drain counts, over both transports.
func (l Line) clients() int { return l.number("polls") + l.number("tunnels") }

func (l Line) isTrue(key string) bool { return l.Fields[key] == true }

// duration returns a field as whole seconds, or as whole minutes if it is long.
func (l Line) duration(key string) string {
	d, err := time.ParseDuration(l.text(key))
	switch {
	case err != nil:
		return l.text(key)
	case d >= 5*time.Minute:
		return fmt.Sprintf("%.0f min", d.Minutes())
	}
	return fmt.Sprintf("%.0f s", max(1, d.Seconds()))
}

// sentenceWith puts a field into a sentence. It returns "" if the field is missing or empty.
func (l Line) sentenceWith(format, key string) string {
	if l.text(key) == "" {
		return ""
	}
	return fmt.Sprintf(format, l.text(key))
}

// sentenceWithClients puts a field that counts clients into a sentence. It returns "" if the count is zero.
func (l Line) sentenceWithClients(format, key string) string {
	if l.number(key) == 0 {
		return ""
	}
	return fmt.Sprintf(format, countClients(l.number(key)))
}

func countClients(n int) string {
	if n == 1 {
		return "1 client"
	}
	return strconv.Itoa(n) + " clients"
}

// otherDetails returns all that a line without sentences of its own has to tell.
func (l Line) otherDetails() []string {
	details := []string{l.Why}
	// Why may have put the error into simpler words, which leave out the file or address that failed.
	if cause := l.text("error"); !strings.Contains(strings.ToLower(l.Why), strings.ToLower(cause)) {
		details = append(details, labelled("error", cause))
	}
	return append(details, l.fieldSentences()...)
}

// fieldSentences lists the fields that neither the summary nor Why covers, as in "File: access.log."
func (l Line) fieldSentences() (sentences []string) {
	covered := []string{"reason", "error"}
	if l.text("comet") != "" {
		covered = append(covered, "comet", "name", "addr", "tag", "from")
	}
	for _, key := range slices.Sorted(maps.Keys(l.Fields)) {
		switch {
		case key == "stack":
			sentences = append(sentences, "The log has the stack trace.")
		case l.text(key) != "" && !slices.Contains(covered, key):
			sentences = append(sentences, labelled(key, l.text(key)))
		}
	}
	return sentences
}

// labelled returns a value after the name of its field, as in "Left out: 2."
func labelled(key, value string) string {
	label := strings.TrimSuffix(asSentence(strings.ReplaceAll(key, "_", " ")), ".")
	return label + ": " + strings.TrimSuffix(value, ".") + "."
}
