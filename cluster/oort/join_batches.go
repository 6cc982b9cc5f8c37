package oort

import (
	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/bayeux/client"
)

// A batch is sent in one frame, and peers limit the frame size (CometD's maxMessageSize is 64 KiB by
// default). Larger batches are split, preserving order.
const (
	maxBatchBytes = 32 << 10
	// requestBytes is what a request takes besides its channel and data: id,
	// clientId and the names of the fields.
	requestBytes = 192
	// maxArrayBytes limits an array of channels. A full batch of single subscribes is about as large, since requestBytes is
	// generous, so a peer that accepts one accepts the other.
	maxArrayBytes = maxBatchBytes / 2
)

// mergeSubscribes turns each long run of subscribes into arrays, of which a batch holds several times as many channels.
// Short runs stay as they are, because an array takes a round trip of its own.
func mergeSubscribes(reqs []client.Request) (merged []client.Request) {
	for len(reqs) > 0 {
		channels := leadingSubscribes(reqs)
		run := reqs[:max(len(channels), 1)]
		reqs = reqs[len(run):]
		if len(run) <= maxBatchBytes/requestBytes {
			merged = append(merged, run...)
			continue
		}
		for array := range splitBySize(channels, maxArrayBytes, sizeInArray) {
			merged = append(merged, client.SubscribeRequest(array...))
		}
	}
	return merged
}

// leadingSubscribes returns the channels of the subscribes with which reqs begins.
func leadingSubscribes(reqs []client.Request) (channels []string) {
	for _, r := range reqs {
		if r.Channel != bayeux.MetaSubscribe {
			break
		}
		channels = append(channels, r.Subscription...)
	}
	return channels
}

// sizeInArray returns how many bytes a channel takes in an array, at most. Encoding each name would delay the first batch.
func sizeInArray(channel string) int {
	size := len(channel) + len(`"",`)
	for _, r := range channel {
		switch r {
		case '"', '\\', '<', '>', '&', '\u2028', '\u2029':
			size += len(`\u0000`)
		}
	}
	return size
}

func isArray(r client.Request) bool { return len(r.Subscription) > 1 }

// subscribeEach returns one subscribe for each channel.
func subscribeEach(channels []string) []client.Request {
	reqs := make([]client.Request, len(channels))
	for i, ch := range channels {
		reqs[i] = client.SubscribeRequest(ch)
	}
	return reqs
}

// splitBatches cuts requests into pieces of at most maxBatchBytes, in order. An array is a piece of its own.
func splitBatches(reqs []client.Request) func(yield func([]client.Request) bool) {
	return splitBySize(reqs, maxBatchBytes, func(r client.Request) int {
		if isArray(r) {
			return maxBatchBytes
		}
		n := requestBytes + len(r.Channel) + len(r.Data)
		for _, s := range r.Subscription {
			n += len(s)
		}
		return n
	})
}

// splitURLs cuts a list of URLs into pieces of at most limit bytes; an empty list is one
// empty piece.
func splitURLs(urls []string, limit int) func(yield func([]string) bool) {
	if len(urls) == 0 {
		return func(yield func([]string) bool) { yield([]string{}) }
	}
	return splitBySize(urls, limit, func(u string) int { return len(u) + len(`"",`) })
}

func splitBySize[T any](list []T, limit int, size func(T) int) func(yield func([]T) bool) {
	return func(yield func([]T) bool) {
		for begin := 0; begin < len(list); {
			end, n := begin+1, size(list[begin])
			for end < len(list) && n+size(list[end]) <= limit {
				n += size(list[end])
				end++
			}
			if !yield(list[begin:end:end]) {
				return
			}
			begin = end
		}
	}
}
