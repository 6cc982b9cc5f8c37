package chaos

import (
	"fmt"
	"testing"
	"time"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/internal/crowd"
)

// Each imitated client reacts to repeated failures as the original's source code does.
func TestNextStep(t *testing.T) {
	lost := failure{step: stepConnect}
	refused := func(s step, r bayeux.Reconnect) failure { return failure{step: s, refused: true, reconnect: r} }
	usual := crowd.Advice{Reconnect: bayeux.ReconnectRetry, Timeout: 30 * time.Second}
	short := usual
	short.Timeout, short.MaxInterval = time.Second, 4*time.Second
	for name, c := range map[string]struct {
		like    Like
		trouble failure
		advice  crowd.Advice
		want    string // what it does, and after how many seconds, each time
	}{
		"javascript, no answer":                     {LikeJavaScript, lost, usual, "connect 1, connect 2, connect 3, connect 4"},
		"java, no answer":                           {LikeJava, lost, usual, "connect 1, connect 2, connect 3, connect 4"},
		"faye, no answer":                           {LikeFaye, lost, usual, "connect 5, connect 5, connect 5, connect 5"},
		"javascript, no answer, for too long":       {LikeJavaScript, lost, short, "connect 1, connect 2, handshake 0, connect 1"},
		"javascript, told to handshake":             {LikeJavaScript, refused(stepConnect, "handshake"), usual, "handshake 0, handshake 0, handshake 0, handshake 0"},
		"java, told to handshake":                   {LikeJava, refused(stepConnect, "handshake"), usual, "handshake 0, handshake 0, handshake 0, handshake 0"},
		"faye, told to handshake":                   {LikeFaye, refused(stepConnect, "handshake"), usual, "handshake 0, handshake 0, handshake 0, handshake 0"},
		"javascript, refused without advice":        {LikeJavaScript, refused(stepConnect, ""), usual, "connect 1, connect 2, connect 3, connect 4"},
		"faye, refused without advice":              {LikeFaye, refused(stepConnect, ""), usual, "connect 0, connect 0, connect 0, connect 0"},
		"javascript, no answer to a handshake":      {LikeJavaScript, failure{step: stepHandshake}, usual, "handshake 0, handshake 1, handshake 2, handshake 3"},
		"faye, no answer to a handshake":            {LikeFaye, failure{step: stepHandshake}, usual, "handshake 5, handshake 5, handshake 5, handshake 5"},
		"javascript, handshake refused, handshake":  {LikeJavaScript, refused(stepHandshake, "handshake"), usual, "handshake 0, handshake 1, handshake 2, handshake 3"},
		"java, handshake refused, handshake":        {LikeJava, refused(stepHandshake, "handshake"), usual, "handshake 0, handshake 1, handshake 2, handshake 3"},
		"javascript, handshake refused, retry":      {LikeJavaScript, refused(stepHandshake, "retry"), usual, "connect 0, connect 1, connect 2, connect 3"},
		"java, handshake refused, retry":            {LikeJava, refused(stepHandshake, "retry"), usual, "never 0, never 0, never 0, never 0"},
		"java, handshake refused, the last advice":  {LikeJava, refused(stepHandshake, ""), usual, "never 0, never 0, never 0, never 0"},
		"java, handshake refused, never any advice": {LikeJava, refused(stepHandshake, ""), crowd.Advice{}, "handshake 0, handshake 1, handshake 2, handshake 3"},
		"faye, handshake refused":                   {LikeFaye, refused(stepHandshake, ""), usual, "handshake 5, handshake 5, handshake 5, handshake 5"},
		"told to stay away":                         {LikeJavaScript, refused(stepConnect, "none"), usual, "never 0, never 0, never 0, never 0"},
	} {
		t.Run(name, func(t *testing.T) {
			var p retryState
			got, now := "", time.Minute
			for i := range 4 {
				s, wait := c.like.nextStep(&p, &c.trouble, c.advice, now)
				now += wait
				if i > 0 {
					got += ", "
				}
				got += fmt.Sprintf("%v %.0f", s, wait.Seconds())
			}
			if got != c.want {
				t.Errorf("%s\nwant %s", got, c.want)
			}
		})
	}
}

func TestPausesHaveAnEnd(t *testing.T) {
	for like, most := range map[Like]time.Duration{LikeJavaScript: time.Minute, LikeJava: 30 * time.Second} {
		var p retryState
		var wait time.Duration
		for range 100 {
			_, wait = like.nextStep(&p, &failure{step: stepConnect}, crowd.Advice{}, 0)
		}
		if wait != most {
			t.Errorf("%s waits for %v, want %v", like, wait, most)
		}
	}
}
