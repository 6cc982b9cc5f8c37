package logfiles

import (
	"cmp"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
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
	meta, isUnfinished, _ := l.readMeta()
	if !isUnfinished {
		return false, nil
	}
	err = WriteFile(sumPath, []byte(metaSum(l.stream, meta)))
	return err == nil, err
}

// ReadMeta returns the stream's configuration as JSON, also if its last change was interrupted.
func (l *Log) ReadMeta() ([]byte, error) {
	meta, _, err := l.readMeta()
	return meta, err
}

func (l *Log) readMeta() (meta []byte, isUnfinished bool, err error) {
	path := filepath.Join(l.dir, metaName)
	meta, metaTime, noMeta := readWithTime(path)
	sum, sumTime, noSum := readWithTime(filepath.Join(l.dir, metaSumName))
	if err := cmp.Or(noMeta, noSum); err != nil || string(sum) == metaSum(l.stream, meta) {
		return meta, false, err
	}
	var config struct{ Name string }
	if isValid := json.Unmarshal(meta, &config) == nil && config.Name == l.stream; !isValid || !metaTime.After(sumTime) {
		return nil, false, fmt.Errorf("%s %s", path, damagedBytes)
	}
	return meta, true, nil
}

// LiftMaxAge removes the stream's limit on age, and notes it under a key of the metadata. NATS must be stopped. Metadata that
// is damaged is left for NATS to report.
func (l *Log) LiftMaxAge(key string) error {
	meta, damaged := l.ReadMeta()
	var fields map[string]json.RawMessage
	var config struct {
		MaxAge   time.Duration `json:"max_age"`
		Metadata map[string]string
	}
	isValid := damaged == nil && json.Unmarshal(meta, &fields) == nil && json.Unmarshal(meta, &config) == nil && config.Metadata != nil
	if !isValid || config.MaxAge == 0 {
		return nil
	}
	config.Metadata[key], fields["max_age"] = config.MaxAge.String(), json.RawMessage("0")
	fields["metadata"], _ = json.Marshal(config.Metadata)
	meta, _ = json.Marshal(fields)
	if err := WriteFile(filepath.Join(l.dir, metaName), meta); err != nil {
		return err
	}
	// NATS refuses the stream without the new checksum. It is written in place, which also works on a full disk.
	f, err := os.OpenFile(filepath.Join(l.dir, metaSumName), os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	_, err = f.WriteString(metaSum(l.stream, meta))
	return errors.Join(err, f.Sync(), f.Close())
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

// readWithTime returns the content and the modification time of a file.
func readWithTime(path string) (data []byte, modified time.Time, err error) {
	info, err := os.Stat(path)
	if err != nil {
		return nil, time.Time{}, err
	}
	data, err = os.ReadFile(path)
	return data, info.ModTime(), err
}
