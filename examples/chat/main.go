// Command chat is a chat service in one program: a web server with one page, and a
// comet embedded in it under /cometd. It is a small copy of CometD's demo.
//
//	go run ./examples/chat            # and open http://127.0.0.1:8099/ twice
//
// Several of them are one chat:
//
//	export HALLEY_OORT_SECRET=$(openssl rand -hex 16)
//	go run ./examples/chat -gossip 127.0.0.1:7999 &
//	go run ./examples/chat -gossip 127.0.0.1:7998 -join 127.0.0.1:7999 -listen 127.0.0.1:8098
package main

import (
	"context"
	_ "embed"
	"errors"
	"flag"
	"fmt"
	"io"
	"net"
	"os"
	"os/signal"
	"strings"
	"syscall"

	"github.com/valyala/fasthttp"

	"github.com/halleycomet/halley/comet/node"
)

//go:embed page.html
var page []byte

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := run(ctx, os.Args[1:], os.Stdout); err != nil {
		fmt.Fprintln(os.Stderr, "chat:", err)
		os.Exit(1)
	}
}

// run listens as the arguments say, prints the page's address, and serves until ctx ends.
func run(ctx context.Context, args []string, out io.Writer) error {
	flags := flag.NewFlagSet("chat", flag.ExitOnError)
	address := flags.String("listen", "127.0.0.1:8099", "where to listen")
	gossip := flags.String("gossip", "", "where to gossip with other comets")
	join := flags.String("join", "", "the gossip address of another comet")
	_ = flags.Parse(args) // exits on an error
	ln, err := net.Listen("tcp", *address)
	if err != nil {
		return err
	}
	defer ln.Close()
	fmt.Fprintf(out, "http://%s/\n", ln.Addr())
	return serve(ctx, ln, node.Config{
		Gossip: *gossip, Join: strings.Fields(*join),
		Secret: os.Getenv("HALLEY_OORT_SECRET"), ClusterKey: os.Getenv("HALLEY_CLUSTER_KEY"),
	})
}

const cometPath = "/cometd"

// serve runs the page and the comet until ctx ends.
func serve(ctx context.Context, ln net.Listener, cfg node.Config) error {
	cfg.URL = "http://" + ln.Addr().String() + cometPath
	n, err := node.New(cfg)
	if err != nil {
		return err
	}
	server := n.Server()
	if _, err := newChat(server, n.Seti()); err != nil {
		return err
	}
	web := server.FasthttpServer()
	bayeux := web.Handler // the comet's, which knows that this server has its settings
	web.Handler = func(ctx *fasthttp.RequestCtx) {
		switch path := string(ctx.Path()); {
		case path == cometPath, strings.HasPrefix(path, cometPath+"/"):
			bayeux(ctx)
		case path == "/":
			ctx.SetContentType("text/html; charset=utf-8")
			ctx.SetBody(page)
		default:
			ctx.NotFound()
		}
	}
	ctx, cancel := context.WithCancel(ctx)
	served := make(chan error, 1)
	go func() {
		defer cancel()
		served <- web.Serve(server.Parking(web, ln)) // waiting clients cost no goroutine
	}()
	err = n.Run(ctx) // until ctx ends; says goodbye to the clients and the other comets
	return errors.Join(err, web.Shutdown(), <-served)
}
