//go:build e2e && full

package machines

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/halleycomet/halley/e2e/internal/proc"
)

const (
	siteURL = "https://chat.example.com/cometd"
	room    = "/chat/lobby"

	pageReader = "Halley's client"
)

// lines is a list that one goroutine extends while others read it.
type lines struct {
	mu  sync.Mutex
	all []string
}

func (l *lines) add(line string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.all = append(l.all, line)
}

func (l *lines) list() []string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clone(l.all)
}

// chat is the room's users, who know only the site's host name.
type chat struct {
	t         *testing.T
	network   *network
	authority string // the file of the certificate authority
	token     string
	confirmed lines
	readers   map[string]*lines // the text of each message that a reader has shown
}

// write publishes numbers one after another, until the test ends or the returned function is called.
func (c *chat) write() (stop func()) {
	comet := proc.Program(c.t, "comet")
	ctx, cancel := context.WithCancel(c.t.Context())
	var writer sync.WaitGroup
	writer.Go(func() {
		pace := time.NewTicker(300 * time.Millisecond)
		defer pace.Stop()
		for number := 1; ctx.Err() == nil; number++ {
			text := strconv.Itoa(number)
			cmd := exec.CommandContext(ctx, "ip", c.network.asUser("timeout", "10", comet, "pub", siteURL, room, strconv.Quote(text))...)
			cmd.Env = append(os.Environ(), "HALLEY_TOKEN="+c.token, "SSL_CERT_FILE="+c.authority)
			if cmd.Run() == nil {
				c.confirmed.add(text)
			}
			<-pace.C
		}
	})
	stop = func() {
		cancel()
		writer.Wait()
	}
	c.t.Cleanup(stop)
	return stop
}

// read starts a program that prints the room's messages, and waits until it has the greeting from the history.
func (c *chat) read(name string, command ...string) {
	shown := &lines{}
	c.readers[name] = shown
	reader := proc.Start(c.t, proc.Spec{
		Name: name, Path: "ip", Args: c.network.asUser(command...), OnLine: shown.add,
		Env: []string{"TOKEN=" + c.token, "NODE_EXTRA_CA_CERTS=" + c.authority},
	})
	proc.Until(c.t, patience, name+" shows the history", func() error {
		if reader.Ended() {
			c.t.Fatalf("%s has ended", name)
		}
		if got := shown.list(); !slices.Equal(got, []string{"hello"}) {
			return fmt.Errorf("got %q, want the guide's greeting", got)
		}
		return nil
	})
}

// readInPage runs the code of the guide's page in Node, with the client that the site serves.
func (c *chat) readInPage(code string) {
	client := filepath.Join(c.t.TempDir(), "halley.js")
	run(c.t, append([]string{"ip"}, c.network.asUser("curl", "-fsS", "--cacert", c.authority, "-o", client, siteURL+"/halley.js")...)...)
	const page = `const Halley = require(process.argv[1]);
		const fetchToken = async () => process.env.TOKEN;
		const show = ({data}) => console.log(data);`
	c.read(pageReader, "node", "-e", page+code, client)
}

// readInJava runs CometD's Java client with Halley's extension, on a WebSocket.
func (c *chat) readInJava() {
	classes := c.t.TempDir()
	classPath := classes + ":" + repository + "testdata/clients/java-client/target/lib/*"
	run(c.t, "javac", "-Xlint:all,-path", "-Werror", "-d", classes, "-cp", classPath,
		"-sourcepath", repository+"comet/java/src/main/java", "testdata/RoomReader.java")
	trusted := filepath.Join(classes, "trusted.p12")
	run(c.t, "keytool", "-importcert", "-noprompt", "-file", c.authority, "-keystore", trusted, "-storepass", "trusted")
	c.read("the Java client", "java", "-XX:TieredStopAtLevel=1", "-cp", classPath,
		"-Djavax.net.ssl.trustStore="+trusted, "-Djavax.net.ssl.trustStorePassword=trusted", "RoomReader", siteURL, room)
}

// goesOn waits for ten more confirmed messages, and until each reader has shown all confirmed ones once and in order.
func (c *chat) goesOn(after string) {
	c.t.Helper()
	start, before := time.Now(), len(c.confirmed.list())
	proc.Until(c.t, patience, "publishes are confirmed after "+after, func() error {
		if more := len(c.confirmed.list()) - before; more < 10 {
			return fmt.Errorf("only %d were", more)
		}
		return nil
	})
	written, want := time.Since(start), c.confirmed.list()
	for name, shown := range c.readers {
		proc.Until(c.t, patience, name+" has every message after "+after, func() error {
			all := shown.list()
			if distinct := slices.Compact(slices.Sorted(slices.Values(all))); len(distinct) < len(all) {
				c.t.Fatalf("%s has shown a message twice: %s", name, strings.Join(all, " "))
			}
			got := slices.DeleteFunc(all, func(text string) bool { return !slices.Contains(want, text) })
			if !slices.Equal(got, want) {
				return fmt.Errorf("got %s, want %s", strings.Join(got, " "), strings.Join(want, " "))
			}
			return nil
		})
	}
	c.t.Logf("after %s, ten publishes took %.0f s, and all readers had all %d messages after %.0f s",
		after, written.Seconds(), len(want), time.Since(start).Seconds())
}
