package cloud

import (
	"bufio"
	"cmp"
	"crypto/rand"
	"crypto/sha256"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/klauspost/compress/zstd"

	"github.com/halleycomet/halley/comet/store"
	"github.com/halleycomet/halley/comet/store/jetstream"
	"github.com/halleycomet/halley/internal/store/natslog"
	"github.com/halleycomet/halley/internal/store/pack"
)

// Backup describes the backup of a log whose messages were published one by one, so that each is a record of its own. To restore
// that is many times faster than to publish them.
type Backup struct {
	// Messages is how many there are. They have the times of the last twenty hours but one.
	Messages int
	// Kinds divide the log into parts with equal numbers of messages.
	Kinds []LogKind
	// Message returns one of them. Its channel and its user must have no characters but slashes, letters, digits and hyphens.
	Message func(i int) store.Record
}

// Write returns the path of the file, and the position of each message.
func (b Backup) Write(t *testing.T) (path string, positions []uint64) {
	t.Helper()
	const period = 19 * time.Hour
	made := time.Now().Add(-time.Hour)
	first, perPart := uint64(made.Add(-2*period).UnixMicro()), (b.Messages+len(b.Kinds)-1)/len(b.Kinds)
	var jumps natslog.Jumps
	for part, kind := range b.Kinds {
		sequence := first - 1 + uint64(part*perPart)
		jumps = append(jumps, natslog.Jump{Sequence: sequence, Position: jumps.PositionAfter(sequence) + 1, AtStart: true, Packed: kind == Packed})
	}
	jumpsText, _ := json.Marshal(jumps) // This cannot fail for numbers, and neither can the header.
	if jumps.HasPacks() {
		jumpsText = fmt.Appendf(nil, `{"jumps":%s}`, jumpsText)
	}
	header, _ := json.Marshal(map[string]any{
		"made": made, "log": "default", "max_age": jetstream.DefaultMaxAge, "max_bytes": jetstream.DefaultMaxBytes,
		"first": first, "last": first + uint64(b.Messages) - 1,
		"metadata": map[string]string{
			natslog.LayoutKey: jumps.Layout(), natslog.JumpsKey: string(jumpsText), natslog.LogKey: rand.Text(), natslog.CoverageKey: "{}",
		},
	})

	path = filepath.Join(t.TempDir(), "backup")
	err := writeBackupFile(path, func(w io.Writer) {
		data := append(binary.AppendUvarint(nil, uint64(len(header))), header...)
		for i := range b.Messages {
			r := b.Kinds[i/perPart].recordOf(b.Message(i), fmt.Sprint("old key ", i))
			r.Sequence, r.Time = first+uint64(i), made.Add(-period/time.Duration(b.Messages)*time.Duration(b.Messages-i)).UnixNano()
			positions = append(positions, jumps.PositionOf(r.Sequence))
			data = natslog.AppendRecord(data, r.Sequence-1, r)
			w.Write(data)
			data = data[:0]
		}
		w.Write(append(data, 0))
	})
	if err != nil {
		t.Fatal(err)
	}
	return path, positions
}

// writeBackupFile compresses what write writes, between a backup's first line and its checksum. It also returns write's errors.
func writeBackupFile(path string, write func(io.Writer)) error {
	file, err := os.Create(path)
	if err != nil {
		return err
	}
	defer file.Close()
	sum := sha256.New()
	summed := bufio.NewWriter(io.MultiWriter(file, sum))
	summed.WriteString("halley-backup 1\n")
	compressed, err := zstd.NewWriter(summed, zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithWindowSize(1<<20))
	if err != nil {
		return err
	}
	write(compressed)
	if err := cmp.Or(compressed.Close(), summed.Flush()); err != nil {
		return err
	}
	_, err = file.Write(sum.Sum(nil))
	return err
}

// StoredSize returns what a message of a [Backup] counts towards the log's limit on size.
func (kind LogKind) StoredSize(m store.Record) int {
	const frame, headerLength = 30, 4 // NATS adds these to a record.
	r := kind.recordOf(m, "")
	size := frame + len(natslog.LayoutOf("default").Log) + len(r.Subject) + len(r.Message)
	if kind == Unpacked {
		size += headerLength + len(r.Header)
	}
	return size
}

// recordOf returns the record of a single message, without its sequence number and time.
func (kind LogKind) recordOf(m store.Record, key string) natslog.Record {
	const origin = "comet1"
	subject, hash := strings.ReplaceAll(m.Channel[1:], "/", "."), pack.KeyOf(key)
	if kind == Packed {
		return natslog.Record{Subject: []byte(pack.Token), Message: pack.Append(nil, hash, subject, origin, m.User, m.Message)}
	}
	header := fmt.Appendf(nil, "NATS/1.0\r\nHalley-Origin: %s\r\nNats-Msg-Id: %x\r\n", origin, hash[:12])
	if m.User != "" {
		header = fmt.Appendf(header, "%s: %s\r\n", natslog.UserHeader, m.User)
	}
	return natslog.Record{Subject: []byte(subject), Header: append(header, "\r\n"...), Message: m.Message}
}
