package peer

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/halleycomet/halley/e2e/internal/proc"
	"github.com/halleycomet/halley/internal/test/testenv"
)

const (
	// WebappPath is the Bayeux endpoint of testdata/webapp.
	WebappPath = "/app/cometd"
	// WebappMap is the name of its OortStringMap of strings.
	WebappMap = "topics"
)

// Guard says what becomes of a Bayeux client that is not logged in.
type Guard string

// The guards. With a filter, the policy checks the login too.
const (
	GuardNone     Guard = ""         // it is admitted
	GuardPolicy   Guard = "policy"   // its handshake is denied
	GuardFilter   Guard = "filter"   // a filter answers 401
	GuardRedirect Guard = "redirect" // a filter redirects to the login page
	GuardSession  Guard = "session"  // a filter answers 401, and starts a servlet session, as Spring Security does
)

// WebappOptions describe a server of testdata/webapp.
type WebappOptions struct {
	Generation    string        // 2.9, 3.1, 4.0, 5.0 or 8
	Name          string        // also ends its JSESSIONIDs; java-1 by default
	Listen        string        // a free address by default
	Guard         Guard         // none by default
	Secret        string        // oort.secret
	BackendSecret string        // signs the questions of comets
	Cloud         []string      // the Oort URLs that it joins
	Channels      string        // oort.channels; /chat/** by default
	Timeout       time.Duration // 20 s by default
	MaxInterval   time.Duration // 10 s by default
}

// oortURL is the Bayeux endpoint, or its second mapping if a filter keeps other servers from that.
func (o WebappOptions) oortURL() string {
	if o.Guard == GuardFilter || o.Guard == GuardRedirect {
		return "http://" + o.Listen + "/app/oort"
	}
	return "http://" + o.Listen + WebappPath
}

// Webapp is a running server of testdata/webapp. Its URL is its Oort URL. A line on its stdin stops it in order.
type Webapp struct {
	*Java
	// Options start it again after a kill.
	Options WebappOptions
}

// StartWebapp starts a server, and waits until it listens.
func StartWebapp(tb testing.TB, o WebappOptions) *Webapp {
	tb.Helper()
	w := launchWebapp(tb, o)
	w.awaitReady()
	w.Control("join")
	return w
}

// StartWebappPair starts java-1 and java-2, at the two addresses if any are given, and waits until each has joined the other.
func StartWebappPair(tb testing.TB, o WebappOptions, addresses ...string) []*Webapp {
	tb.Helper()
	if len(addresses) == 0 {
		addresses = []string{testenv.Addr(tb), testenv.Addr(tb)}
	}
	var pair []*Webapp
	for i := range 2 {
		own, other := o, o
		own.Name, own.Listen, other.Listen = fmt.Sprint("java-", i+1), addresses[i], addresses[1-i]
		own.Cloud = append(slices.Clone(o.Cloud), other.oortURL())
		pair = append(pair, launchWebapp(tb, own))
	}
	for _, w := range pair {
		w.awaitReady()
	}
	// One after the other, so that their joins do not cross.
	pair[0].Control("join")
	for i, w := range pair {
		w.Joined(proc.Patience, pair[1-i].URL)
	}
	if len(o.Cloud) > 0 {
		pair[1].Control("join")
	}
	return pair
}

func launchWebapp(tb testing.TB, o WebappOptions) *Webapp {
	tb.Helper()
	o.Name = cmp.Or(o.Name, "java-1")
	if o.Listen == "" {
		o.Listen = testenv.Addr(tb)
	}
	j := &Java{tb: tb, URL: o.oortURL()}
	j.Process = proc.Start(tb, proc.Spec{Name: o.Name, Path: "java", Dir: buildWebapp(tb, o.Generation), OnLine: j.line, Args: []string{
		"-Xmx128m", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-Djava.io.tmpdir=" + tb.TempDir(),
		"-Dapp.name=" + o.Name,
		"-Dapp.url=" + j.URL,
		"-Dapp.guard=" + string(o.Guard),
		"-Dapp.secret=" + o.Secret,
		"-Dapp.backendSecret=" + o.BackendSecret,
		"-Dapp.cloud=" + strings.Join(o.Cloud, ","),
		"-Dapp.channels=" + cmp.Or(o.Channels, "/chat/**"),
		fmt.Sprint("-Dapp.timeout=", cmp.Or(o.Timeout, 20*time.Second).Milliseconds()),
		fmt.Sprint("-Dapp.maxInterval=", cmp.Or(o.MaxInterval, 10*time.Second).Milliseconds()),
		"-cp", "classes:lib/*", "halley.Main",
	}})
	j.strict(tb, o.Name)
	return &Webapp{Java: j, Options: o}
}

// buildWebapp returns the folder in which a generation runs.
func buildWebapp(tb testing.TB, generation string) string {
	tb.Helper()
	testenv.Need(tb, "node")
	p := &project{
		need: "java", out: filepath.Join("target", generation), steps: [][]string{{"./build", generation}},
		sums: []string{"build", "pom.xml", "package-lock.json", "src/*/*", "www/*.*", "www/WEB-INF/*"},
	}
	return filepath.Join(p.prepare(tb, filepath.Join("testdata", "webapp")), p.out)
}

func (w *Webapp) awaitReady() {
	w.tb.Helper()
	w.await(w.tb, 2*proc.Patience, 0, w.Name+" listens", func(e Event) bool { return e.Event == "ready" })
}

// Origin is its URL without a path.
func (w *Webapp) Origin() string { return "http://" + w.Options.Listen }

// Control runs a command of testdata/webapp/README.md, and returns its result as JSON.
func (w *Webapp) Control(command string, args ...string) string {
	w.tb.Helper()
	client := http.Client{Timeout: proc.Patience, Transport: &http.Transport{DisableKeepAlives: true}}
	res, err := client.PostForm(w.Origin()+"/app/control/"+command, url.Values{"arg": args})
	if err != nil {
		w.tb.Fatal(err)
	}
	defer res.Body.Close()
	var result json.RawMessage
	if err := json.NewDecoder(res.Body).Decode(&result); err != nil || res.StatusCode != http.StatusOK {
		w.tb.Fatalf("%s %q at %s: %s, %v", command, args, w.Name, res.Status, err)
	}
	return string(result)
}
