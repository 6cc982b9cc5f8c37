package engine

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"strconv"
	"sync"
	"time"

	"github.com/nats-io/nats.go"
	js "github.com/nats-io/nats.go/jetstream"

	"github.com/halleycomet/halley/internal/sleep"
	"github.com/halleycomet/halley/internal/store/gather"
	"github.com/halleycomet/halley/internal/store/logfiles"
	"github.com/halleycomet/halley/internal/store/natslog"
	"github.com/halleycomet/halley/internal/store/pack"
)

const (
	// answerTimeout is how long a packer waits for NATS. After that it looks at the log, to see what has been written.
	answerTimeout = time.Second
	// packBytes limits a pack of several messages, because a reader who wants one of them has to check them all.
	packBytes = 256 << 10
	// recordTime is the least time for each record, on average. Positions must not rise faster than the clock's microseconds.
	recordTime = pack.Stride * time.Microsecond
	// maxLead is how far the positions may be ahead of the clock. No log is restored or restarted within that time.
	maxLead = 10 * time.Millisecond
)

var errOtherLog = errors.New("the log has been replaced")

// packer writes a packed log. It knows the keys up to a sequence number, and NATS takes its records only directly after that
// one. So no key is stored twice, also if a former leader still writes, and a node that is not the leader does no harm.
type packer struct {
	natslog.Layout
	conn  *nats.Conn
	logs  *logSet
	queue gather.Queue[*appendRequest]

	mu sync.Mutex // held during a write
	// guarded by mu
	config js.StreamConfig
	asked  time.Time // when config was asked for, or zero if a write has failed since
	keys   natslog.Keys
	paced  time.Time // the time that the positions have reached
}

func newPacker(ctx context.Context, conn *nats.Conn, logs *logSet, names natslog.Layout) *packer {
	p := &packer{Layout: names, conn: conn, logs: logs}
	p.queue.Limit = gather.Size{Messages: natslog.MaxBatchRecords, Bytes: natslog.MaxBatchBytes}
	p.queue.MaxWaitingBytes = waitingAppendBytes
	p.queue.Write = func(group []*appendRequest) func() {
		responses := p.append(ctx, group)
		return func() {
			for i, r := range group {
				_ = r.message.Respond(responses[i]) // without an answer, the comet asks again
			}
		}
	}
	return p
}

// append writes the messages whose keys are new, and returns a response for each request.
func (p *packer) append(ctx context.Context, group []*appendRequest) (responses [][]byte) {
	p.mu.Lock()
	defer p.mu.Unlock()
	var err error
	if !natslog.IsFresh(p.asked) || !p.hasLog(group[0]) {
		err = p.catchUp(ctx)
	}
	if p.keys.Expire(p.config.MaxAge); err == nil {
		err = p.write(ctx, p.packNew(group))
	}
	if err != nil {
		p.asked = time.Time{}
	}
	for _, r := range group {
		responses = append(responses, p.respond(r, err))
	}
	return responses
}

func (p *packer) hasLog(r *appendRequest) bool { return r.log == p.config.Metadata[natslog.LogKey] }

// catchUp learns the log's settings, and the keys of what it has not written itself.
func (p *packer) catchUp(ctx context.Context) error {
	asking, cancel := context.WithTimeout(ctx, answerTimeout)
	defer cancel()
	var info js.StreamInfo
	asked := time.Now()
	if err := natslog.Call(asking, p.conn, "INFO", p.Stream, nil, &info); err != nil {
		return err
	}
	all, badJumps := natslog.ParseJumps(info.Config)
	if err := cmp.Or(natslog.CheckOpen(info.Config), natslog.CheckLeader(&info), badJumps); err != nil {
		return err
	} else if !all.TakesPacks() {
		return errOtherLog
	}
	span := natslog.SequenceSpan(&info)
	if span.Log != p.config.Metadata[natslog.LogKey] || span.End < p.keys.Through() {
		p.keys = natslog.Keys{}
	}
	p.config, p.asked = info.Config, asked
	read := func(after uint64) (uint64, error) { return p.readFiles(after, span.End) }
	if err := p.ReadKeys(ctx, p.conn, &info, &p.keys, span.End, answerTimeout, read); err != nil || natslog.IsFresh(asked) {
		return err
	}
	return errors.New("the node has only just read the log's keys") // The log may have been replaced meanwhile.
}

// readFiles notes the keys of some records in this node's files, and returns how far it has come.
func (p *packer) readFiles(after, upTo uint64) (through uint64, err error) {
	all, err := p.logs.list() // A restore may just have replaced the log.
	if all[p.Stream] == nil {
		return 0, cmp.Or(err, errNoSuchLog)
	}
	progress, err := all[p.Stream].Read(p.AllSubjects(), after, upTo, func(r logfiles.Record) bool {
		p.keys.Add(natslog.Record{Sequence: r.Sequence, Time: r.Time, Subject: r.Subject, Header: r.Header, Message: r.Message})
		return true
	})
	return progress.Through, err
}

// packNew returns the packs for the entries whose keys are new, in their order.
func (p *packer) packNew(group []*appendRequest) (packs [][]byte) {
	limit, total := min(packBytes, natslog.MaxPack(p.conn, p.config)), gather.Size{}
	if p.config.MaxBytes > 0 {
		limit = min(limit, int(p.config.MaxBytes/16)) // A full log drops whole records.
	}
	for _, r := range group {
		total = total.Plus(r.Size())
	}
	isPacked, data, count := make(map[pack.Key]bool, total.Messages), make([]byte, 0, total.Bytes), 0
	for _, r := range group {
		for _, e := range r.entries {
			if !p.hasLog(r) || p.keys.Find(e.Key) != 0 || isPacked[e.Key] {
				continue
			}
			if count == pack.Stride || (count > 0 && len(data)+len(e.Raw) > limit) {
				packs, data, count = append(packs, data), data[len(data):], 0
			}
			isPacked[e.Key], data, count = true, append(data, e.Raw...), count+1
		}
	}
	if count > 0 {
		packs = append(packs, data)
	}
	return packs
}

// write stores packs as the next records, and notes their keys.
func (p *packer) write(ctx context.Context, packs [][]byte) error {
	fewest := natslog.MinBatch(p.conn, p.config)
	for len(packs) > 0 {
		n := 1
		if fewest > 0 && len(packs) >= fewest {
			n = len(packs)
		}
		p.keepPace(ctx, n)
		if err := p.send(ctx, packs[:n]); err != nil {
			return err
		}
		for _, data := range packs[:n] {
			p.keys.Add(natslog.Record{Sequence: p.keys.Through() + 1, Time: time.Now().UnixNano(), Subject: []byte(pack.Token), Message: data})
		}
		packs = packs[n:]
	}
	return nil
}

// keepPace waits until the log may have so many further records.
func (p *packer) keepPace(ctx context.Context, records int) {
	if now := time.Now(); p.paced.Before(now) {
		p.paced = now
	}
	p.paced = p.paced.Add(time.Duration(records) * recordTime)
	if excess := time.Until(p.paced) - maxLead; excess > 0 {
		sleep.For(ctx, excess)
	}
}

// send writes all packs or none.
func (p *packer) send(ctx context.Context, packs [][]byte) (err error) {
	ctx, cancel := context.WithTimeout(ctx, answerTimeout)
	defer cancel()
	records := make([]*nats.Msg, len(packs))
	for i, data := range packs {
		records[i] = &nats.Msg{Subject: p.Log + pack.Token, Data: data}
	}
	records[0].Header = nats.Header{js.ExpectedLastSeqHeader: {strconv.FormatUint(p.keys.Through(), 10)}}
	var ack js.PubAck
	if len(records) == 1 {
		ack, err = p.Send(ctx, p.conn, records[0])
	} else {
		ack.Sequence, err = p.SendBatch(ctx, p.conn, records)
	}
	if err == nil && ack.Sequence != p.keys.Through()+1 {
		return errors.New("the record has another sequence number than was demanded")
	}
	return err
}

// respond returns the response to a request, after a write with this result.
func (p *packer) respond(r *appendRequest, err error) []byte {
	if !p.hasLog(r) {
		err = cmp.Or(err, errOtherLog)
	}
	if err != nil {
		return []byte(err.Error())
	}
	response := append(make([]byte, 0, len(natslog.Appended)+8*len(r.entries)), natslog.Appended...)
	for _, e := range r.entries {
		response = binary.LittleEndian.AppendUint64(response, uint64(p.keys.Find(e.Key)))
	}
	return response
}
