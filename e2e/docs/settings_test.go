//go:build e2e

package docs

import (
	"regexp"
	"slices"
	"strings"
	"testing"
)

// settingSpan is a span of code that has the form of a flag, or of a setting's name with or without a value.
var settingSpan = regexp.MustCompile("`(?:--([a-z][a-z0-9-]*)(?:[ =][^`\n]*)?|([a-z]+(?:-[a-z]+)+)(?:: [^`\n]*)?)`")

// otherNames look like settings, but are not.
var otherNames = strings.Fields(`
	help oort-ca-file tls-cert-file tls-key-file
	and-others callback-polling client-id long-polling no-store permessage-deflate
	halley-backups halley-balancer halley-comet halley-store cometd-nodejs-client
	accept-proxy error-limit retry-on send-proxy server-template
	force-conflicts values try-restart http-01-port build`)

var headerName = regexp.MustCompile(`^(x|webhook)-`)

// Whoever copies a setting from a page gets no error for a name that does not exist.
func TestSettingsInTheManualExist(t *testing.T) {
	known := slices.Clone(otherNames)
	for command, flags := range flagsOf(t) {
		known = append(append(known, flags...), strings.Fields(command)[1])
	}
	checked := 0
	for name, text := range pages(t) {
		if !strings.HasPrefix(name, "docs/") && name != "README.md" {
			continue
		}
		for _, found := range settingSpan.FindAllStringSubmatch(text, -1) {
			checked++
			if setting := found[1] + found[2]; !slices.Contains(known, setting) && !headerName.MatchString(setting) {
				t.Errorf("%s names %s, which neither program has; if it is no setting, add it to otherNames", name, found[0])
			}
		}
	}
	if checked < 500 {
		t.Errorf("found only %d settings", checked)
	}
}
