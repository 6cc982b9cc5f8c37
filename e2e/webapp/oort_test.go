//go:build e2e

package webapp

import (
	"fmt"
	"net"
	"strconv"
	"testing"

	"github.com/halleycomet/halley/cluster/oort"
	"github.com/halleycomet/halley/cluster/oort/object"
	"github.com/halleycomet/halley/comet"
	"github.com/halleycomet/halley/comet/node"
	"github.com/halleycomet/halley/e2e/internal/peer"
	"github.com/halleycomet/halley/e2e/internal/proc"
	"github.com/halleycomet/halley/e2e/internal/wire"
	"github.com/halleycomet/halley/internal/test/testenv"
)

func TestCometJoins(t *testing.T) {
	proc.Repeats(t, "the tests of Oort and Seti in package java")
	runGenerations(t, generations, testCometJoins)
}

func testCometJoins(t *testing.T, generation string) {
	java := peer.StartWebapp(t, peer.WebappOptions{Generation: generation, Secret: "the secret of this test"})
	m := joinMixedCloud(t, java, testenv.Addr(t), java.URL)
	m.checkBroadcast()
	m.checkSeti()
	m.openMap() // too late for the part that the server sends at the join
	m.checkMap()
	m.checkReopenedMap()
}

// mixedCloud is a Java server and a comet, each with a client. Java's user and map entry are older than the comet.
type mixedCloud struct {
	t            *testing.T
	java         *peer.Webapp
	comet        *node.Node
	theirs, ours *wire.Client
	topics       *object.Map[string, string]
}

func joinMixedCloud(t *testing.T, java *peer.Webapp, address string, static ...string) *mixedCloud {
	t.Helper()
	m := &mixedCloud{t: t, java: java, theirs: wire.New(t, java.URL)}
	java.Control("associate", "ann", m.enterRoom(m.theirs))
	java.Control("put", "early", "java")

	ln, err := net.Listen("tcp4", address)
	m.must(err)
	links := oort.DefaultConfig()
	links.Static = static
	m.comet, err = node.New(node.Config{Listener: ln, Secret: java.Options.Secret, Links: &links})
	m.must(err)
	m.comet.Server().SetPolicy(comet.DefaultPolicy{})
	ended := make(chan error)
	go func() { ended <- m.comet.Run(t.Context()) }()
	t.Cleanup(func() { <-ended })
	m.awaitLinks()
	m.ours = wire.New(t, m.comet.URL())
	m.must(m.comet.Seti().Associate("bob", m.comet.Server().Session(m.enterRoom(m.ours))))
	return m
}

func (m *mixedCloud) must(err error) {
	m.t.Helper()
	if err != nil {
		m.t.Fatal(err)
	}
}

func (m *mixedCloud) enterRoom(c *wire.Client) (clientID string) {
	c.Cookie = "BAYEUX_BROWSER=client" // CometD finds a session by it
	clientID = c.MustHandshake().ClientID
	c.MustSubscribe("/chat/room")
	c.Listen()
	return clientID
}

func (m *mixedCloud) awaitLinks() {
	m.t.Helper()
	proc.Until(m.t, proc.Patience, "both have joined", func() error {
		if peers := m.comet.Cloud().Peers(); len(peers) != 1 || peers[0].State != oort.Joined || !peers[0].Member {
			return fmt.Errorf("%+v", peers)
		}
		return nil
	})
}

func (m *mixedCloud) awaitAtJava(command, argument, want string) {
	m.t.Helper()
	testenv.Until(m.t, proc.Patience, command+" "+argument+" gives "+want, func() bool { return m.java.Control(command, argument) == want })
}

func (m *mixedCloud) checkBroadcast() {
	m.ours.MustPublish("/chat/room", `"from the comet"`)
	m.theirs.Await(proc.Patience, "/chat/room", `"from the comet"`)
	speaker := wire.New(m.t, m.java.URL) // CometD 2 would give a subscriber's echo the id of the reply
	speaker.Cookie = "BAYEUX_BROWSER=speaker"
	speaker.MustHandshake()
	speaker.MustPublish("/chat/room", `"from Java"`)
	m.ours.Await(proc.Patience, "/chat/room", `"from Java"`)
	if n := m.ours.Count("/chat/room", `"from the comet"`); n != 1 {
		m.t.Errorf("the comet's client got its own message %d times", n)
	}
}

func (m *mixedCloud) checkSeti() {
	users := m.comet.Seti()
	testenv.Until(m.t, proc.Patience, "the comet knows ann", func() bool { return len(users.Comets("ann")) == 1 })
	m.must(users.Send("/private", "for ann", "ann"))
	m.theirs.Await(proc.Patience, "/private", `"for ann"`)

	m.awaitAtJava("is-present", "bob", "true")
	m.java.Control("send", "bob", "/private", "for bob")
	m.ours.Await(proc.Patience, "/private", `"for bob"`)
	users.Disassociate(users.Sessions("bob")[0])
	m.awaitAtJava("is-present", "bob", "false")
}

func (m *mixedCloud) openMap() {
	var err error
	m.topics, err = object.NewMap[string, string](m.comet.Cloud(), peer.WebappMap)
	m.must(err)
	m.t.Cleanup(m.topics.Close)
	m.must(m.topics.Put("ours", "comet"))
}

func (m *mixedCloud) checkMap() {
	awaitEntry := func(key, want string) {
		m.t.Helper()
		testenv.Until(m.t, proc.Patience, key+" is "+strconv.Quote(want)+" at the comet", func() bool {
			got, _, _ := m.topics.Find(key)
			return got == want
		})
	}
	awaitEntry("early", "java")
	m.java.Control("put", "late", "java")
	awaitEntry("late", "java")
	m.java.Control("remove", "early")
	awaitEntry("early", "")

	m.awaitAtJava("find", "ours", `"comet"`)
	m.must(m.topics.Delete("ours"))
	m.awaitAtJava("find", "ours", "null")
}

// CometD 2 answers only the first part that it gets from a comet with its own.
func (m *mixedCloud) checkReopenedMap() {
	m.topics.Close()
	m.java.Control("put", "early", "java")
	m.openMap()
	m.checkMap()
}
