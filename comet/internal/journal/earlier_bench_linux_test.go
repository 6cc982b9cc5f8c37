package journal

import (
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/minio/highwayhash"

	"github.com/halleycomet/halley/comet/store"
	"github.com/halleycomet/halley/internal/test/storetest"
)

// fillLog writes nearly 1 GiB in NATS's format, which is much quicker than appending: messages of 200 bytes on 100,000 channels.
// /quiet has 21 that are spread over the log, /old its first 100,000, and /busy every hundredth.
func fillLog(b *testing.B, dir string, sequence uint64) {
	const stream, blocks = "halley-default", 127
	msgs := filepath.Join(dir, "jetstream/$G/streams", stream, "msgs")
	must(b, os.RemoveAll(msgs))
	must(b, os.Mkdir(msgs, 0o700))
	le, message, n := binary.LittleEndian, `{"data":"`+strings.Repeat("x", 189)+`"}`, 0
	var data []byte
	for block := 1; block <= blocks; block++ {
		key := sha256.Sum256(fmt.Appendf(nil, "%s-%d", stream, block))
		checksum, err := highwayhash.New64(key[:])
		must(b, err)
		for data = data[:0]; len(data) < 8<<20-1000; n++ {
			subject := fmt.Sprint("rooms.", rand.IntN(100_000))
			switch {
			case len(data) == 0 && block%6 == 0:
				subject = "quiet"
			case n < 100_000:
				subject = "old"
			case n%100 == 0:
				subject = "busy"
			}
			subject = "halley.default.log." + subject
			sequence++
			start := len(data)
			data = le.AppendUint32(data, uint32(30+len(subject)+len(message)))
			data = le.AppendUint64(le.AppendUint64(data, sequence), uint64(time.Now().UnixNano()))
			data = append(append(le.AppendUint16(data, uint16(len(subject))), subject...), message...)
			checksum.Reset()
			checksum.Write(data[start+4 : start+20])
			checksum.Write(data[start+22:])
			data = checksum.Sum(data)
		}
		must(b, os.WriteFile(filepath.Join(msgs, fmt.Sprint(block, ".blk")), data, 0o600))
	}
}

func processorTime(b *testing.B) time.Duration {
	var usage syscall.Rusage
	must(b, syscall.Getrusage(syscall.RUSAGE_SELF, &usage))
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}

// BenchmarkLast20 finds the last 20 messages of a channel in a full log. Its processor time includes the store's.
func BenchmarkLast20(b *testing.B) {
	dir := b.TempDir()
	var start uint64
	withStore(b, "nats", dir, false, func(s store.Store) { start = storetest.Span(b, s).Start })
	fillLog(b, dir, start)
	for _, kind := range []string{"engine", "nats"} {
		b.Run(kind, func(b *testing.B) {
			withStore(b, kind, dir, false, func(s store.Store) {
				j := journalAt(s, storetest.Span(b, s))
				for _, name := range []string{"/quiet", "/rooms/7", "/none", "/old", "/busy", "/rooms/*"} {
					b.Run(name[1:], func(b *testing.B) { measureLast20(b, j, name) })
				}
			})
		})
	}
}

func measureLast20(b *testing.B, j *Journal, name string) {
	began, found, searches := processorTime(b), 0, 0
	for b.Loop() {
		q := newest(name, 20)
		q.MaxBytes = fetchBytes
		for more := true; more && q.MaxRecords > 0; searches++ {
			f, err := j.FindEarlier(b.Context(), q)
			must(b, err)
			found += len(f.Records)
			more, q.UpTo, q.MaxRecords = f.More, f.After, q.MaxRecords-len(f.Records)
		}
	}
	b.ReportMetric(float64((processorTime(b)-began).Microseconds())/1000/float64(b.N), "cpu-ms/op")
	b.ReportMetric(float64(found)/float64(b.N), "messages/op")
	b.ReportMetric(float64(searches)/float64(b.N), "searches/op")
}
