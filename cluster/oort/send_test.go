package oort_test

import (
	"testing"

	"github.com/halleycomet/halley/bayeux"
)

func TestNameIsWithheldFromCometDAlone(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		hidden, want []string
		denied       float64
	}{
		"Halley": {want: []string{"/a/ /b 1", "/a/b  1", "/{x}/b 1", "/a/b.c 1"}},
		"CometD": {hidden: []string{bayeux.ExtReceived}, want: []string{"/a/b.c 1"}, denied: 1},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				m, link := newMembers(), &meddler{keys: tt.hidden}
				a, b := start(t, plan{members: m}), start(t, plan{members: m, change: link.dial})
				m.set(a, b)
				mesh(t, a, b)
				publisher, subscriber := a.user(t), b.user(t)
				subscriber.subscribe("/{x}/*", "/a/**")
				for _, channel := range []string{"/a/ /b", "/a/b ", "/{x}/b", "/a/b.c/"} {
					publisher.publish(channel, "1")
				}
				subscriber.gets(tt.want...)
				if got := b.metric("halley_oort_denied_total", ""); got != tt.denied {
					t.Errorf("%v subscriptions denied, want %v", got, tt.denied)
				}
			})
		})
	}
}
