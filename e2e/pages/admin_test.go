//go:build e2e

package pages

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/halleycomet/halley/e2e/internal/proc"
)

// Each request of docs/reference/admin.md gets a response with the fields that the page shows.
func TestAdminRoutesRespondAsShown(t *testing.T) {
	t.Parallel()
	p := open(t, "reference/admin.md", "74")
	(&application{page: p}).do("## Start a cluster for the examples")

	examples := strings.Split(p.text, "```console\n")[1:]
	if len(examples) < 10 {
		t.Fatalf("got %d examples, want at least 10", len(examples))
	}
	for _, example := range examples {
		block, _, _ := strings.Cut(example, "```")
		command, want := splitConsole(strings.TrimSpace(block))
		// The cluster may still be forming, and every request can be repeated.
		proc.Until(t, proc.Patience, command, func() error {
			curl := p.run(command)
			curl.Wait(proc.Patience)
			return compareAdminResponse(curl.Log(), want)
		})
	}
}

// compareAdminResponse compares text exactly. Of JSON, whose values vary, it wants every field that the page shows.
func compareAdminResponse(got, want string) error {
	var gotJSON, wantJSON any
	if json.Unmarshal([]byte(want), &wantJSON) != nil {
		if strings.TrimSpace(got) != strings.TrimSpace(want) {
			return fmt.Errorf("got %q, want %q", got, want)
		}
		return nil
	}
	if err := json.Unmarshal([]byte(got), &gotJSON); err != nil {
		return fmt.Errorf("got %q, want JSON: %w", got, err)
	}
	gotFields := typedFields("", gotJSON)
	for _, field := range typedFields("", wantJSON) {
		if !slices.Contains(gotFields, field) {
			return fmt.Errorf("got %s, want the field %s in it", got, field)
		}
	}
	return nil
}

// typedFields lists the path and type of each value, such as ".items[].id string".
func typedFields(path string, value any) []string {
	fields := []string{fmt.Sprintf("%s %T", path, value)}
	switch value := value.(type) {
	case map[string]any:
		for name, member := range value {
			fields = append(fields, typedFields(path+"."+name, member)...)
		}
	case []any:
		for _, item := range value {
			fields = append(fields, typedFields(path+"[]", item)...)
		}
	}
	return fields
}
