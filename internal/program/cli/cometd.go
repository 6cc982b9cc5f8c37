package cli

import "strings"

// CometD spells its options maxInterval or ws.idleTimeout. The file accepts this spelling too, and maps
// such keys, which have a dot or a capital letter, to max-interval and ws-idle-timeout. As in CometD, a
// bare number is a duration in milliseconds.

// cometdNames maps CometD's options, in the spelling of settings, to settings with another name.
var cometdNames = map[string]string{"oort-url": "url", "oort-cloud": "oort"}

// settingName returns the name of the setting for a key of the file.
func settingName(key string) string {
	var name strings.Builder
	for i, r := range key {
		switch {
		case r == '.':
			name.WriteByte('-')
		case 'A' <= r && r <= 'Z':
			if i > 0 && key[i-1] != '.' && key[i-1] != '-' {
				name.WriteByte('-')
			}
			name.WriteRune(r - 'A' + 'a')
		default:
			name.WriteRune(r)
		}
	}
	if other, ok := cometdNames[name.String()]; ok && strings.Contains(key, ".") {
		return other
	}
	return name.String()
}

// cometdHint returns a hint for an unknown key in CometD's spelling, or "".
func (s *Settings) cometdHint(key string) string {
	if settingName(key) == key {
		return ""
	}
	// CometD has options for one transport alone: long-polling.json.interval.
	if dot := strings.LastIndexByte(key, '.'); dot >= 0 {
		if general := settingName(key[dot+1:]); s.find(general) != nil {
			return "; did you mean " + general + ", which applies to all transports?"
		}
	}
	return ": docs/from-cometd.md lists what replaces CometD's options"
}
