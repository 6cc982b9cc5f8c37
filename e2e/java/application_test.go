//go:build e2e

package java

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log"
	"maps"
	"slices"

	"github.com/halleycomet/halley/cluster/oort/object"
	"github.com/halleycomet/halley/comet"
	"github.com/halleycomet/halley/comet/node"
)

// application is the twin of Application.java, which describes the commands.
type application struct {
	names   *object.Map[string, any]
	numbers *object.Map[int64, any]
	list    *object.List[string]
	total   *object.Long
	finder  *object.Service[string, any]
	tickets *object.PrimaryLong
}

// view is what a server knows. Parts are by the URLs of their owners.
type view struct {
	Names   map[string]map[string]any
	Numbers map[string]map[int64]any
	List    map[string][]string
	Total   int64
	Primary string
}

func must[T any](value T, err error) T {
	if err != nil {
		log.Panic(err)
	}
	return value
}

func newApplication(n *node.Node, firstTicket int64) *application {
	a := &application{
		names:   must(object.NewMap[string, any](n.Cloud(), "names")),
		numbers: must(object.NewMap[int64, any](n.Cloud(), "numbers")),
		list:    must(object.NewList[string](n.Cloud(), "list")),
		total:   must(object.NewLong(n.Cloud(), "total")),
		tickets: must(object.NewPrimaryLong(n.Cloud(), "tickets", firstTicket > 0, firstTicket)),
	}
	a.finder = must(object.NewService(n.Cloud(), "finder", func(_ context.Context, from, name string) (any, error) {
		value, ok := a.names.Get(name)
		if !ok {
			return nil, object.ErrIgnored
		}
		if value == false {
			return nil, &object.Failure{Data: `{"code":403}`}
		}
		return []any{value, from}, nil
	}))
	must(n.Server().HandleService("/service/login", func(m *comet.Message) (any, error) {
		return nil, n.Seti().Associate(m.Data.Field("user").Text(), m.From)
	}))
	must(n.Server().HandleService("/service/work", func(m *comet.Message) (any, error) {
		go func() { m.From.Deliver("/ticket", outcome(a.tickets.Add(context.Background(), 1))) }()
		_, err := a.total.Add(1)
		return nil, errors.Join(err, a.names.Put(m.Data.Field("user").Text(), m.Data.Field("n")),
			n.Seti().Send("/private", m.Data, m.Data.Field("to").Text()))
	}))
	return a
}

func outcome(result any, err error) map[string]any {
	failure, failed := errors.AsType[*object.Failure](err)
	switch {
	case failed:
		return map[string]any{"failure": json.RawMessage(failure.Data)}
	case errors.Is(err, object.ErrIgnored):
		return map[string]any{"failure": "ignored"}
	case err != nil:
		return map[string]any{"failure": err.Error()}
	}
	return map[string]any{"result": result}
}

func (a *application) obey(c command) (result any, err error) {
	ctx := context.Background()
	switch c.Do {
	case "put":
		_, err = a.numbers.PutIfAbsent(c.Number, c.Data)
		err = errors.Join(err, a.names.Put(c.Name, c.Data), a.list.Add(c.Name))
	case "remove":
		err = errors.Join(a.names.Delete(c.Name), a.numbers.Delete(c.Number), a.list.Remove(c.Name))
	case "add":
		_, err = a.total.Add(c.Number)
	case "find":
		if c.URL == "" {
			return outcome(a.finder.CallOwner(ctx, c.Name)), nil
		}
		result = outcome(a.finder.Call(ctx, c.URL, c.Name))
	case "ticket":
		result = outcome(a.tickets.Add(ctx, c.Number))
	case "view":
		result = a.view()
	default:
		err = fmt.Errorf("no such command: %q", c.Do)
	}
	return result, err
}

func emptyView() view {
	return view{Names: map[string]map[string]any{}, Numbers: map[string]map[int64]any{}, List: map[string][]string{}}
}

func (a *application) view() view {
	v := emptyView()
	for _, owner := range a.names.Owners() {
		v.Names[owner] = maps.Collect(a.names.Part(owner))
	}
	for _, owner := range a.numbers.Owners() {
		v.Numbers[owner] = maps.Collect(a.numbers.Part(owner))
	}
	for _, owner := range a.list.Owners() {
		v.List[owner] = slices.AppendSeq([]string{}, a.list.Part(owner))
	}
	v.Total = a.total.Sum()
	v.Primary, _ = a.tickets.Primary()
	return v
}
