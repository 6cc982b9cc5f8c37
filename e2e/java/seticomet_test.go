//go:build e2e

package java

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"io"
	"log"
	"net"
	"os"
	"strconv"

	"go.uber.org/zap"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/cluster/oort"
	"github.com/halleycomet/halley/comet"
	"github.com/halleycomet/halley/comet/node"
)

// command is what a server with a Seti reads on stdin; see obey in OortNode.java.
type command struct {
	Do       string          `json:"do"`
	Ref      string          `json:"ref"`
	Users    []string        `json:"users,omitempty"`
	ClientID string          `json:"clientId,omitempty"`
	Channel  string          `json:"channel,omitempty"`
	Data     json.RawMessage `json:"data,omitempty"`
	Name     string          `json:"name,omitempty"`
	Number   int64           `json:"number,omitempty"`
	URL      string          `json:"url,omitempty"`
}

const (
	asComet     = "as-comet"
	firstTicket = "FIRST_TICKET"
)

// With the arguments "as-comet ADDRESS SECRET URL...", the test binary is a program with an embedded comet, which takes
// the same commands as the Java server and can be killed like it. With the variable firstTicket, it runs an application.
func init() {
	if len(os.Args) > 3 && os.Args[1] == asComet {
		if err := runComet(os.Args[2], os.Args[3], os.Args[4:]); err != nil {
			log.Fatal(err)
		}
		os.Exit(0)
	}
}

func runComet(address, secret string, cloud []string) error {
	ln, err := net.Listen("tcp", address)
	if err != nil {
		return err
	}
	links := oort.DefaultConfig()
	links.Static = cloud
	n, err := node.New(node.Config{Listener: ln, Secret: secret, Links: &links, Log: zap.Must(zap.NewProduction())})
	if err != nil {
		return err
	}
	n.Server().SetPolicy(comet.DefaultPolicy{})
	var app *application
	if first, err := strconv.ParseInt(os.Getenv(firstTicket), 10, 64); err == nil {
		app = newApplication(n, first)
	}
	ctx, stop := context.WithCancel(context.Background())
	go func() {
		defer stop()
		n.Server().WaitReady() // Until then, the comet may decline the handshakes that follow a command.
		for in := json.NewDecoder(os.Stdin); ; {
			var c command
			if in.Decode(&c) != nil { // "stop", or the end
				return
			}
			if err := obey(n, app, c, os.Stdout); err != nil {
				log.Fatal(err)
			}
		}
	}()
	return n.Run(ctx)
}

func obey(n *node.Node, app *application, c command, out io.Writer) (err error) {
	var result any
	switch c.Do {
	case "associate":
		for _, user := range c.Users {
			session := n.Server().Session(c.ClientID)
			if c.ClientID == "" {
				local := n.Server().NewLocalSession()
				err, session = cmp.Or(err, local.Handshake("")), local.Session()
			}
			err = errors.Join(err, n.Seti().Associate(user, session))
		}
	case "send":
		err = n.Seti().Send(c.Channel, bayeux.RawJSON(c.Data), c.Users...)
	case "users":
		result = n.Seti().Users()
	case "lookup":
		result, err = n.Seti().Lookup(context.Background(), c.Users[0])
	default:
		result, err = app.obey(c)
	}
	return errors.Join(err, json.NewEncoder(out).Encode(map[string]any{"event": "done", "ref": c.Ref, "data": result}))
}
