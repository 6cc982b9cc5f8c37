package perimeter

// OpenRules is the rules file that allows every client to use every channel.
const OpenRules = "rules: [{channel: /**, allow: [subscribe, publish], who: anyone}]"

// LeakWithoutRules says why a comet must not run without channel rules, and how to get them. It returns nothing for a comet
// that may. Static links count because they usually lead to CometD servers, whose security policy does not apply at the comet.
func LeakWithoutRules(hasLogins bool, staticLinks []string) string {
	const advice = "; write rules (docs/reference/channel-rules.md), or keep all channels open with the file from: " +
		"echo '" + OpenRules + "' > rules.yaml"
	switch {
	case hasLogins:
		return "without rules, each user could read and publish on all other users' channels" + advice
	case len(staticLinks) > 0:
		return "without rules, clients could read and publish on every channel of the linked Oort servers, whatever those allow" + advice
	}
	return ""
}
