package cli

import (
	"regexp"
	"strings"
	"testing"
)

func TestGuideOrdersHelpAndExample(t *testing.T) {
	t.Parallel()
	cmd := Command{Name: "serve", Declare: func(s *Settings) Action {
		s.String(new(string), "stray", "X", "Text.")
		s.Topic("Network", "")
		s.String(new(string), "rare", "X", "Text.")
		s.String(new(string), "listen", "X", "Text.")
		s.Secret(new(string), "key", "Text.")
		return Action{}
	}, Guide: Guide{Common: []Common{{"listen", "Where."}}}}
	p := &Program{Name: "p", Default: "serve", Commands: []Command{cmd}}
	var brief, full, example strings.Builder
	p.writeHelp(&brief)
	p.writeCommandHelp(&full, cmd)
	p.writeExample(&example, cmd)
	landmarks := regexp.MustCompile(`Common|Network|Other|Secrets|listen|rare|stray`)
	for text, want := range map[string]string{
		brief.String():   "Common listen",
		full.String():    "Common listen Network rare Other stray Secrets",
		example.String(): "Common listen Secrets Network rare Other stray",
	} {
		if got := strings.Join(landmarks.FindAllString(text, -1), " "); got != want {
			t.Errorf("%s, want %s, in\n%s", got, want, text)
		}
	}
}
