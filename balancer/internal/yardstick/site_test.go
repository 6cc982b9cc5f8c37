package yardstick

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"time"
)

// keys is how both proxies find a user's server.
type keys string

const (
	defaultKeys keys = "default keys"
	onlyIP      keys = "keys: ip"
)

// check is the kind of health check of both proxies.
type check string

const (
	checkConnect    check = "check: connect"
	checkHealthPage check = "check: http"
)

// backup is the kind of a site's further server, which suffers no fault.
type backup string

const (
	noBackup          backup = ""
	plainBackup       backup = "a backup"
	backupBehindLogin backup = "a backup behind a login filter" // All servers then turn the checks of their Bayeux endpoints away.
	maintenancePage   backup = "a maintenance page"
)

// wholeRun is the duration of a fault that does not end.
const wholeRun = time.Minute

// site describes servers, their users, and a fault.
type site struct {
	servers int // without the backup
	backup  backup

	// filtersUsers says that a login filter responds with 401 to each Bayeux request of a user whose login the server does not know.
	// Without it, the server denies only that user's handshakes.
	filtersUsers bool
	// repeatsRefusedConnects says that pages only repeat a connect which that filter has refused, as CometD's client does by itself.
	// Otherwise they log in again, as all pages do after a refused handshake.
	repeatsRefusedConnects bool

	keys  keys
	check check
	// checkInterval replaces the defaults of both proxies unless it is 0. The balancer then has HAProxy's fall and rise too.
	checkInterval time.Duration
	// hasBadCheck says that the balancer's check fails everywhere from soon after the start, while the plain proxy gets a sound one.
	hasBadCheck bool

	client        client
	usesWebSocket bool
	isBusy        bool // Polls are short, and new visitors keep arriving.

	fault   fault
	failing int           // The fault hits so many servers, beginning with the first.
	lasts   time.Duration // at each of them
	stagger time.Duration // Each further server fails later by this.
}

// drawSite returns the site that a seed stands for. A choice that is listed twice is twice as likely.
func drawSite(seed uint64) site {
	r := rand.New(rand.NewPCG(seed, 1))
	s := site{
		keys:          oneOf(r, onlyIP, defaultKeys),
		check:         oneOf(r, checkHealthPage, checkHealthPage, checkConnect),
		backup:        oneOf(r, noBackup, noBackup, plainBackup, backupBehindLogin, maintenancePage),
		client:        oneOf(r, browserWithLogin, browserWithLogin, browserWithLogin, cometdClient, fayeClient, cookielessClient),
		usesWebSocket: r.IntN(3) == 0,
		isBusy:        r.IntN(2) == 0,
		hasBadCheck:   r.IntN(8) == 0,
		fault:         oneOf(r, killed, frozen, badGateway, notFound, databaseOutage, databaseOutage, brokenHealthPage, brokenHandshakes),
		servers:       1 + r.IntN(4),
		lasts:         oneOf(r, time.Second, 2*time.Second, 4*time.Second, 8*time.Second, 15*time.Second, 40*time.Second, wholeRun, wholeRun),
		stagger:       oneOf(r, 0, 500*time.Millisecond),
		checkInterval: oneOf(r, 0, 0, 0, 0, 0, 0, 2*time.Second, 10*time.Second),
	}
	s.failing = oneOf(r, 1, 1+r.IntN(s.servers), s.servers)
	s.filtersUsers = s.client.logsIn && (s.backup == backupBehindLogin || r.IntN(2) == 0)
	s.repeatsRefusedConnects = s.filtersUsers && r.IntN(2) == 0

	// These are the settings that the manual asks of such sites, or without which the fault would be none.
	if s.backup == maintenancePage || s.fault == brokenHealthPage {
		s.check = checkHealthPage
	}
	if !s.client.keepsCookies {
		s.keys = onlyIP
	}
	if s.client.onlyPolls {
		s.usesWebSocket = false
	}
	return s
}

func oneOf[T any](r *rand.Rand, choices ...T) T { return choices[r.IntN(len(choices))] }

// hits reports whether the fault hits the server with this number.
func (s site) hits(server int) bool { return server < s.failing }

func (s site) allFail() bool { return s.failing == s.servers }

// pollTime is how long the servers hold a connect.
func (s site) pollTime() time.Duration {
	if s.isBusy {
		return 2 * time.Second
	}
	return 20 * time.Second
}

func (s site) String() string {
	parts := []string{fmt.Sprintf("%s at %d of %d servers for %v", s.fault.name, s.failing, s.servers, s.lasts), s.client.name, string(s.keys), string(s.check)}
	addIf := func(holds bool, text string) {
		if holds {
			parts = append(parts, text)
		}
	}
	addIf(s.backup != noBackup, string(s.backup))
	addIf(s.filtersUsers, "a filter for users")
	addIf(s.repeatsRefusedConnects, "pages that repeat refused connects")
	addIf(s.usesWebSocket, "WebSocket")
	addIf(s.isBusy, "busy")
	addIf(s.stagger > 0, "staggered")
	addIf(s.hasBadCheck, "a bad check")
	addIf(s.checkInterval > 0, fmt.Sprint("checks every ", s.checkInterval))
	return strings.Join(parts, ", ")
}
