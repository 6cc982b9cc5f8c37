package logfiles

import (
	"encoding/hex"
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"time"
)

// NATS's files for the configuration of a stream, and for the checksum of that file.
const (
	metaName    = "meta.inf"
	metaSumName = "meta.sum"
)

// FinishMetaWrite completes a change of the stream's configuration that was interrupted, and reports whether there was
// one. NATS must be stopped.
//
// NATS replaces meta.inf and then meta.sum, and refuses the stream if they do not match. An interruption leaves a valid
// meta.inf that is newer than meta.sum. Any other mismatch is damage, and is left for NATS to report.
//
// An interrupted first write leaves no meta.sum, and perhaps nothing to complete. Then the folder is removed, so that the
// stream is created again.
func (l *Log) FinishMetaWrite() (finished bool, err error) {
	sumPath := filepath.Join(l.dir, metaSumName)
	if _, err := os.Stat(sumPath); errors.Is(err, fs.ErrNotExist) && l.isBlank() {
		_ = os.Remove(l.extent.path) // first, or another interruption would look like lost blocks
		err = os.RemoveAll(l.dir)
		return err == nil, err
	}
	meta, metaTime, hasMeta := readWithTime(filepath.Join(l.dir, metaName))
	sum, sumTime, hasSum := readWithTime(sumPath)
	if !hasMeta || !hasSum || !metaTime.After(sumTime) {
		return false, nil
	}
	var config struct{ Name string }
	isValid := json.Unmarshal(meta, &config) == nil && config.Name == l.stream
	want := metaSum(l.stream, meta)
	if !isValid || string(sum) == want {
		return false, nil
	}
	err = WriteFile(sumPath, []byte(want))
	return err == nil, err
}

// metaSum returns the content of meta.sum.
func metaSum(stream string, meta []byte) string {
	checksum := newChecksum(stream)
	checksum.Write(meta)
	return hex.EncodeToString(checksum.Sum(nil))
}

// isBlank reports whether the log is a single node's, lacks no record, and has at most the placeholder that sets its
// first sequence number.
func (l *Log) isBlank() bool {
	if l.replica {
		return false
	}
	all, err := l.scan(noBlock)
	size := 0
	for _, b := range all {
		size += b.size
	}
	return err == nil && size <= minRecord && len(l.findFlaws(all, l.knownExtent())) == 0
}

// readWithTime returns the content and the modification time of a file, if it can be read.
func readWithTime(path string) (data []byte, modified time.Time, ok bool) {
	info, err := os.Stat(path)
	if err != nil {
		return nil, time.Time{}, false
	}
	data, err = os.ReadFile(path)
	return data, info.ModTime(), err == nil
}
