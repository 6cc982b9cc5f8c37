package natslog

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/halleycomet/halley/internal/store/readwire"
)

const (
	// censusTime is how long a node may stay silent before it counts as one that does not know packs.
	censusTime = 2 * time.Second
	// censusPause is the time after which the nodes are asked again, because one that has just started may have missed the request.
	censusPause = 100 * time.Millisecond
)

// PacksError says why a store must not get a packed log.
type PacksError string

func (e PacksError) Error() string { return string(e) }

// The results of [Layout.CheckKnowsPacks].
const (
	ErrForeignNATS PacksError = "the store is not Halley's own"
	ErrOldNode     PacksError = "a node of the store runs release 0.10.0, or does not respond"
	ErrOldComet    PacksError = "a comet of release 0.10.0 uses the log"
)

// CheckKnowsPacks returns a [PacksError] unless it is certain that all running nodes know packs, and so do the comets that use
// the log now.
func (l Layout) CheckKnowsPacks(ctx context.Context, conn *nats.Conn) error {
	if !IsOwnNode(conn.ConnectedServerName()) {
		return ErrForeignNATS
	}
	inbox, err := conn.SubscribeSync(conn.NewInbox())
	if err != nil {
		return err
	}
	defer UnsubscribeOnDone(ctx, inbox)()
	answered, nodes := map[string]bool{}, 1
	for began, mustAsk := time.Now(), true; len(answered) < nodes; {
		if mustAsk {
			if err := conn.PublishRequest(readwire.CensusSubject, inbox.Subject, []byte(l.Stream)); err != nil {
				return err
			}
		}
		m, err := inbox.NextMsg(censusPause)
		mustAsk = errors.Is(err, nats.ErrTimeout)
		var c readwire.Census
		switch {
		case errors.Is(err, nats.ErrNoResponders), mustAsk && time.Since(began) > censusTime:
			return ErrOldNode
		case mustAsk:
			continue
		case err == nil:
			err = json.Unmarshal(m.Data, &c)
		}
		if err != nil {
			return err
		} else if c.OldComets > 0 {
			return ErrOldComet
		}
		answered[c.Node], nodes = true, max(nodes, 1+c.Peers)
	}
	return nil
}

// ExplainSilence adds the likely causes to the error of a request that only nodes which know packs take.
func ExplainSilence(err error) error {
	if errors.Is(err, nats.ErrNoResponders) {
		return fmt.Errorf("the store's leader is gone, or runs release 0.10.0, which cannot serve a packed log: %w", err)
	}
	return err
}
