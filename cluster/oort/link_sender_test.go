package oort

import (
	"testing"

	"github.com/halleycomet/halley/bayeux"
)

// senderRecorder is a comet that records the sender of each message, which is empty if there is none.
type senderRecorder struct {
	fakeComet
	senders []string
}

func (r *senderRecorder) Deliver(m *bayeux.Message) { r.DeliverFrom("", m) }

func (r *senderRecorder) DeliverFrom(sender string, _ *bayeux.Message) {
	r.senders = append(r.senders, sender)
}

// CometD passes on whatever a publisher has written into ext.
func TestSenderIsBelievedOnlyFromAPeerThatVerifiesSenders(t *testing.T) {
	t.Parallel()
	const (
		identity = `"` + ExtKey + `":{"oortURL":"` + urlB + `","oortId":"b-1"}`
		verifies = `,"` + bayeux.ExtSession + `":{"senders":true}`
		silent   = `,"` + bayeux.ExtSession + `":{}`
	)
	for name, c := range map[string]struct {
		handshakes []string // what each reply has in its ext, after the identity
		want       string
	}{
		"a peer that verifies":    {[]string{verifies}, "ann"},
		"CometD":                  {[]string{""}, ""},
		"a silent peer":           {[]string{silent}, ""},
		"a peer that was updated": {[]string{silent, verifies}, "ann"},
		"a peer that went back":   {[]string{verifies, silent}, ""},
	} {
		recorder := &senderRecorder{}
		cloud, err := New(testConfig(), nil, recorder)
		if err != nil {
			t.Fatal(err)
		}
		l := cloud.joinedLink(urlB, "b-1")
		for _, ext := range c.handshakes {
			l.onHandshake(reply(t, `{"channel":"/meta/handshake","successful":true,"clientId":"x","ext":{`+identity+ext+`}}`))
		}

		l.onMessage(message(t, `{"channel":"/chat","data":1,"ext":{"`+bayeux.ExtUser+`":"ann"}}`))

		if len(recorder.senders) != 1 || recorder.senders[0] != c.want {
			t.Errorf("%s: got messages from %q, want one from %q", name, recorder.senders, c.want)
		}
	}
}
