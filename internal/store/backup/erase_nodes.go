package backup

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"time"

	"github.com/nats-io/nats.go"
	js "github.com/nats-io/nats.go/jetstream"

	"github.com/halleycomet/halley/internal/sleep"
	"github.com/halleycomet/halley/internal/store/natslog"
)

// maxErasureRounds limits how often the nodes are asked, and how often the comets are told.
const maxErasureRounds = 5

var errOldNode = errors.New("it runs Halley 0.11.0, so upgrade all nodes first")

// eraseAtNodes has one of Halley's nodes after the other overwrite the messages in its own files. The log stays open.
func (l *link) eraseAtNodes(ctx context.Context, s Selection) (r Erased, err error) {
	info, err := l.checkNodesCanErase(ctx)
	if err != nil {
		return r, err
	}
	if err := l.prepareErasure(ctx); err != nil {
		return r, err
	}
	q := natslog.Erasure{Stream: l.Stream, Selection: s, Metadata: info.Config.Metadata, First: info.State.FirstSeq, UpTo: info.State.LastSeq}
	// A node that is done may copy the log from one that is not, and a restart may leave entries in Raft's log. So only a further
	// round in which no node finds anything is proof.
	for round, isProven := 1, false; !isProven; round++ {
		if round > maxErasureRounds {
			return r, errors.New("the nodes keep finding the messages in their files, so repeat this command when the store is healthy")
		}
		q.ID, isProven = rand.Text(), round > 1
		for _, node := range l.nodesOf(info) {
			l.progress(fmt.Sprintf("erasing at the node %s, round %d", node.Name, round), 0, 0)
			erased, err := l.eraseAtNode(ctx, node.Name, q)
			if err != nil {
				return r, fmt.Errorf("the node %s may still have the messages, so repeat this command: %w", node.Name, err)
			}
			r.Merge(erased.Tally)
			q.RaftIndex, r.DamagedRemoved, isProven = erased.RaftIndex, r.DamagedRemoved || erased.Damaged, isProven && !erased.HasRestarted
		}
	}
	all, _ := natslog.ParseJumps(info.Config) // The link has checked them.
	if err := l.announceErasure(ctx, stampOf(info), all.PositionAfter(q.UpTo)); err != nil {
		return r, fmt.Errorf("comets may still have the messages in their memory, so repeat this command: %w", err)
	}
	r.FilesVerified = true
	return r, nil
}

// checkNodesCanErase changes nothing, and returns the log if that is open and all of its nodes can overwrite messages.
func (l *link) checkNodesCanErase(ctx context.Context) (*js.StreamInfo, error) {
	info, err := l.info(ctx)
	if err == nil {
		err = l.checkNoErasure(ctx, info)
	}
	if err == nil {
		info, err = l.existingInfo(ctx)
	}
	if err == nil {
		err = natslog.CheckOpen(info.Config)
	}
	if err != nil {
		return nil, err
	}
	err = l.persist(ctx, func(ctx context.Context) error {
		if info, err = l.askLeader(ctx); err == nil && (info == nil || natslog.CountMissingNodes(info) > 0) {
			return errNodeMissing
		}
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("%w; nothing was changed", err)
	}
	for _, node := range l.nodesOf(info) {
		if _, err := l.askToErase(ctx, node.Name, natslog.Erasure{}); err != nil {
			return nil, fmt.Errorf("the node %s: %w; nothing was changed", node.Name, err)
		}
	}
	return info, nil
}

// eraseAtNode waits for as long as the node is at work.
func (l *link) eraseAtNode(ctx context.Context, node string, q natslog.Erasure) (natslog.Erased, error) {
	for {
		switch erased, err := l.askToErase(ctx, node, q); {
		case err != nil:
			return erased, err
		case erased.Fault != "":
			return erased, errors.New(erased.Fault)
		case erased.HasEnded:
			return erased, nil
		}
		sleep.For(ctx, retryPause/2)
	}
}

// askToErase outlasts the node's restart, and the faults that may pass.
func (l *link) askToErase(ctx context.Context, node string, q natslog.Erasure) (erased natslog.Erased, err error) {
	request, _ := json.Marshal(q) // only texts and numbers
	err = l.persist(ctx, func(ctx context.Context) error {
		erased = natslog.Erased{}
		err := natslog.Request(ctx, l.conn, &nats.Msg{Subject: natslog.EraseSubject(node), Data: request}, &erased)
		if mayPass := q.ID != "" && erased.Fault != "" && !erased.HasEnded; mayPass && erased.CanOverwrite {
			return errors.New(erased.Fault)
		}
		return err
	})
	if err == nil && !erased.CanOverwrite {
		err = errOldNode
	}
	return erased, err
}

// announceErasure has the comets drop their copies of the messages up to a position. A comet that changes the log's settings at the same
// moment may undo that, so it is read back.
func (l *link) announceErasure(ctx context.Context, log stamp, upTo uint64) error {
	l.progress("telling the comets", 0, 0)
	note := noteOfErasure(upTo)
	for round := range maxErasureRounds {
		isAnnounced := false
		err := l.persist(ctx, func(ctx context.Context) error {
			asked := time.Now()
			info, err := l.askLeader(ctx)
			switch {
			case err != nil:
				return err
			case stampOf(info) != log || !log.isOpen():
				return errInterfered
			case !natslog.IsFresh(asked): // The update could otherwise open a log that another command has closed.
				return errSilent
			}
			if isAnnounced = info.Config.Metadata[natslog.ErasedAtKey] == note[natslog.ErasedAtKey]; isAnnounced {
				return nil
			}
			maps.Copy(info.Config.Metadata, note)
			return natslog.Call(ctx, l.conn, "UPDATE", l.Stream, info.Config, nil)
		})
		if err != nil || (isAnnounced && round > 0) {
			return err
		}
		if !l.address.IsTemporary {
			sleep.For(ctx, cacheTime)
		}
	}
	return errors.New("the log's settings keep changing")
}
