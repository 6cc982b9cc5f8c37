package engine

import (
	"errors"
	"maps"

	"github.com/nats-io/nats-server/v2/server"

	"github.com/halleycomet/halley/internal/store/logfiles"
)

// streamsOf returns what a server says about its streams.
func streamsOf(s *server.Server) (streams []server.StreamDetail, err error) {
	info, err := s.Jsz(&server.JSzOptions{Accounts: true, Streams: true, RaftGroups: true})
	if err != nil {
		return nil, err
	}
	for _, account := range info.AccountDetails {
		streams = append(streams, account.Streams...)
	}
	return streams, nil
}

// blankExpired overwrites the expired records of the logs that have had them for long.
func blankExpired(s *server.Server, logs *logSet) error {
	all, err := logs.list() // This comes first, so that no log is cut by the start of one that it has replaced.
	maps.DeleteFunc(all, func(_ string, log *logfiles.Log) bool { return !log.HasLongExpired() })
	if err != nil || len(all) == 0 {
		return err
	}
	streams, err := streamsOf(s)
	for _, stream := range streams {
		if log := all[stream.Name]; log != nil {
			err = errors.Join(err, log.BlankBefore(stream.State.FirstSeq))
		}
	}
	return err
}
