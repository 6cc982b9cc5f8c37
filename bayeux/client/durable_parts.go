package client

import (
	"context"
	"encoding/json"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/bayeux/resume"
)

// minPart is a size of batch, in bytes, that any server is taken to accept.
const minPart = 4 << 10

// sendInParts halves a batch until its parts are within limit. The client does not know what the server accepts, but a
// batch that fits without positions must not fail because of them.
func (c *Client) sendInParts(ctx context.Context, l connection, msgs []wireMessage, limit int) ([]Reply, error) {
	out, err := c.encodeBatch(msgs...)
	if err != nil {
		return nil, err
	}
	names, _ := msgs[0].Subscription.([]string)
	switch {
	case len(out.body) <= limit:
	case len(msgs) > 1:
		first, err := c.sendInParts(ctx, l, msgs[:len(msgs)/2], limit)
		if err != nil {
			return nil, err
		}
		second, err := c.sendInParts(ctx, l, msgs[len(msgs)/2:], limit)
		if err != nil {
			return nil, err
		}
		return append(first, second...), nil
	case len(names) > 1:
		return c.splitSubscribe(ctx, l, msgs[0], names, limit)
	}
	return l.exchange(ctx, out, c.cfg.MaxNetworkDelay)
}

// splitSubscribe sends a subscribe as two. Its one reply is the first refusal, or else has the marks of both.
func (c *Client) splitSubscribe(ctx context.Context, l connection, m wireMessage, names []string, limit int) ([]Reply, error) {
	var last Reply
	var answered resume.Marks
	asked := m.Ext.Field(resume.Ext)
	for _, half := range [][]string{names[:len(names)/2], names[len(names)/2:]} {
		m.ID, m.Subscription, m.Ext = c.nextID(), half, m.Ext.With(resume.Ext, selectMarks(asked, half))
		replies, err := c.sendInParts(ctx, l, []wireMessage{m}, limit)
		if err != nil || !replies[0].Successful {
			return replies, err
		}
		last = replies[0]
		last.ExtField(resume.Ext).Members(func(name string, mark bayeux.RawJSON) { answered.Add(name, resume.ParseMark(mark)) })
	}
	all, err := json.Marshal(names)
	last.Subscription, last.Ext = bayeux.RawJSON(all), last.Ext.With(resume.Ext, answered.JSON())
	last.Raw = last.Raw.With("subscription", last.Subscription).With("ext", last.Ext)
	return []Reply{last}, err
}

func selectMarks(marks bayeux.RawJSON, names []string) bayeux.RawJSON {
	wanted := map[string]bool{}
	for _, name := range cleanChannels(names) {
		wanted[name] = true
	}
	var selected resume.Marks
	marks.Members(func(name string, mark bayeux.RawJSON) {
		if wanted[name] {
			selected.Add(name, resume.ParseMark(mark))
		}
	})
	return selected.JSON()
}
