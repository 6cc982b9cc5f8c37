package bayeux

import (
	"fmt"
	"strings"
	"testing"
)

// BenchmarkPassOn measures what a comet does with the JSON of a frame: it parses it, and encodes each message again.
func BenchmarkPassOn(b *testing.B) {
	message := `,{"id":"12345","channel":"/rooms/1","clientId":"IDtue26Zr2RyIDtue26Zr2RyIDtue2","data":{"number":12345,"text":"` + strings.Repeat("x", 70) + `"}}`
	for _, n := range []int{1, 50} {
		b.Run(fmt.Sprint(n), func(b *testing.B) {
			body := []byte("[" + strings.Repeat(message, n)[1:] + "]")
			b.ReportAllocs()
			for b.Loop() {
				messages, err := Parse(body)
				if err != nil {
					b.Fatal(err)
				}
				for i := range messages {
					messages[i].AppendBroadcast(nil)
				}
			}
		})
	}
}
