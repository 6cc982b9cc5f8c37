package oort

import (
	"testing"

	"github.com/halleycomet/halley/bayeux"
)

func TestDropReason(t *testing.T) {
	for channel, want := range map[string]dropReason{
		"/chat": "", "/a/b/c": "", "/oort": "", "/oortx/y": "",
		"/oort/cloud": dropCluster, "/oort/objects/x": dropCluster, "/seti/all": dropCluster,
		"/service/oort": dropNotBroadcast, "/service/x": dropNotBroadcast, "/meta/connect": dropNotBroadcast,
		"": dropChannel, "chat": dropChannel, "/a//b": dropChannel, "/a/*": dropChannel, "/**": dropChannel,
	} {
		if got := dropReasonOf(&bayeux.Message{Channel: channel, Data: "1"}); got != want {
			t.Errorf("%q: %q, want %q", channel, got, want)
		}
	}
	if got := dropReasonOf(&bayeux.Message{Channel: "/chat"}); got != dropNoData {
		t.Errorf("without data: %q", got)
	}
}

func TestObservable(t *testing.T) {
	for channel, want := range map[string]bool{
		"/chat": true, "/chat/*": true, "/**": true, "/oort": true,
		"/oort/cloud": false, "/oort/**": false, "/seti/all": false, "/service/x": false, "/meta/connect": false,
	} {
		if got := isObservable(channel); got != want {
			t.Errorf("%q: %v", channel, got)
		}
	}
}
