package yardstick

import (
	"slices"
	"time"
)

// exception allows the balancer a harm that the manual states. Keep each one as narrow as its cause, or it will excuse the next fault too.
type exception struct {
	name    string
	section string // of docs/reference, which states the limit
	// ceiling is how many sites of the stage yardstick the exception may excuse, so that a regression inside it fails too. Counts vary
	// between runs. So take the highest of five runs, and add a seventh, but at least three.
	ceiling int
	covers  func(s site, h harm) bool
}

// exceptions are the rows of the table in docs/reference/from-haproxy.md, in the same order.
var exceptions = []exception{
	{
		name:    "marking a server down ends sessions that a plain proxy leaves alone",
		section: "health-checks.md#when-a-server-is-marked-down",
		ceiling: 62,
		covers: func(s site, h harm) bool {
			loginWaits := s.fault.freezes && s.keys != onlyIP && s.lasts < maxPause
			isCostOfMove := h.kind == lostSession || (h.kind == lostLogin && !loginWaits)
			return s.isLeft(h.home) && isCostOfMove && h.losses <= lossesOfOneMove
		},
	},
	{
		name:    "a login filter keeps the page of a closed WebSocket out",
		section: "existing-servers.md#keep-users-logged-in",
		ceiling: 7,
		covers: func(s site, h harm) bool {
			neverLogsInAgain := s.repeatsRefusedConnects && s.usesWebSocket && staysOnPage(h.user)
			return s.isLeft(h.home) && neverLogsInAgain && h.kind == sessionWait && s.endsWithFault(h)
		},
	},
	{
		name:    "a refused connection marks a server down at once",
		section: "health-checks.md#server-states",
		ceiling: 4,
		covers: func(s site, h harm) bool {
			escapesPlainChecks := s.fault.kills && s.lasts < plainFall*s.plainCheckInterval()
			return escapesPlainChecks && s.hits(h.home) && s.endsWithFault(h) && h.losses <= lossesOfOneMove
		},
	},
	{
		name:    "servers beyond max-ejected keep some users for 20 s",
		section: "health-checks.md#servers-that-are-outdone",
		ceiling: 5,
		covers: func(s site, h harm) bool {
			isSpared := s.exceedsMaxEjected() && s.hasWorkingServer() && s.fault.failsEverything() && !s.fault.kills
			waitsForSession := h.kind == sessionWait && (s.hasLoginCookies() || !s.usesWebSocket)
			waitsForPage := h.kind == pageWait && s.hasLoginCookies() && s.fault == notFound
			return isSpared && s.hits(h.home) && (waitsForSession || waitsForPage) && s.isWithinPause(h)
		},
	},
	{
		name:    "pages wait 20 s for a silent server",
		section: "routing.md#when-a-users-server-fails",
		ceiling: 4,
		covers: func(s site, h harm) bool {
			return s.fault.freezes && s.hasLoginCookies() && s.hits(h.home) && h.isWait() && s.isWithinPause(h)
		},
	},
	{
		name:    "after a long outage of all servers, addresses move to the first that recovers",
		section: "routing.md#routing-by-ip-address-alone",
		ceiling: 5,
		covers: func(s site, h harm) bool {
			isLongOutage := s.allFail() && s.fault.failsEverything() && s.lasts > maxPause && s.lasts < wholeRun
			return s.keys == onlyIP && s.servers > 1 && isLongOutage && h.isLoss() && h.losses <= lossesOfOneMove
		},
	},
	{
		name:    "the maintenance page waits for a silent server, or one without visitors",
		section: "existing-servers.md#show-a-maintenance-page",
		ceiling: 4,
		covers: func(s site, h harm) bool {
			isDue := s.backup == maintenancePage && s.allFail()
			waitsForSilentServer := s.fault.freezes && s.isWithinPause(h)
			newVisitorsTryEachServer := s.isBusy && s.keys != onlyIP
			hasUntriedServer := s.fault == databaseOutage && h.visitedServers < s.servers && !newVisitorsTryEachServer
			return isDue && h.kind == pageWait && (waitsForSilentServer || hasUntriedServer) && s.endsWithFault(h)
		},
	},
	{
		name:    "a page's 404 is no failure",
		section: "health-checks.md#how-servers-are-ranked",
		ceiling: 7,
		covers: func(s site, h harm) bool {
			backupIsNoWitness := s.backup == maintenancePage || s.backup == backupBehindLogin
			return s.fault == notFound && s.allFail() && backupIsNoWitness && s.client.logsIn && h.isWait() && s.endsWithFault(h)
		},
	},
	{
		name:    "a check that always fails misleads the balancer",
		section: "health-checks.md#what-the-balancer-cannot-know",
		ceiling: 10,
		covers: func(s site, h harm) bool {
			// If only the health page is at fault, the checks of the Bayeux endpoint still find a server that fails everything.
			isHidden := !s.fault.kills && (s.check == checkConnect || !s.fault.failsEverything())
			staysAtFault := isHidden && s.fault.fails(s.check) && s.hits(h.home) && h.isWait() && s.endsWithFault(h)
			hasStandIn := s.servers > 1 || s.backup != noBackup
			losesAddress := s.check == checkConnect && s.keys == onlyIP && hasStandIn && h.isLoss() && h.losses <= lossesOfOneMove
			return s.hasBadCheck && (staysAtFault || losesAddress)
		},
	},
}

// exceptionFor returns the name of the first exception that covers a harm, or "".
func (s site) exceptionFor(h harm) string {
	if i := slices.IndexFunc(exceptions, func(e exception) bool { return e.covers(s, h) }); i >= 0 {
		return exceptions[i].name
	}
	return ""
}

// unexcused returns the harms that no exception covers.
func (s site) unexcused(harms []harm) []harm {
	return slices.DeleteFunc(slices.Clone(harms), func(h harm) bool { return s.exceptionFor(h) != "" })
}

// These times are those of the manual. They are not taken from the balancer, so that a change there does not widen an exception.
const (
	toleratedErrors        = 3 * time.Second
	toleratedFreeze        = 4 * time.Second
	toleratedHealthFailure = 5 * time.Second
	maxPause               = 20 * time.Second
)

// isLeft reports whether the balancer has reason to move the users of a server to another one.
func (s site) isLeft(server int) bool {
	return s.hits(server) && s.hasWorkingServer() && s.outlastsTolerance()
}

// outlastsTolerance reports whether the checks see the fault for long enough to leave its server.
func (s site) outlastsTolerance() bool {
	tolerated := toleratedHealthFailure
	switch {
	case !s.fault.fails(s.check):
		return false
	case s.fault.kills:
		tolerated = 0
	case s.fault.freezes:
		tolerated = toleratedFreeze
	case s.fault.status != 0:
		tolerated = toleratedErrors
	}
	return s.lasts > max(tolerated, (plainFall-1)*s.checkInterval)
}

// isWithinPause reports whether a wait has ended soon after maxPause, which counts from a failed check.
func (s site) isWithinPause(h harm) bool { return h.wait <= maxPause+slack+plainFall*s.checkInterval }

// endsWithFault reports whether a wait has been no longer than the fault, and the checks that see it end.
func (s site) endsWithFault(h harm) bool { return h.wait <= s.lasts+plainRise*s.checkInterval+slack }

func (s site) hasWorkingServer() bool {
	return !s.allFail() || s.backup == plainBackup || s.backup == backupBehindLogin
}

// exceedsMaxEjected reports whether the fault hits more than half of the listed servers, rounded up.
func (s site) exceedsMaxEjected() bool {
	listed := s.servers
	if s.backup != noBackup {
		listed++
	}
	return s.failing > (listed+1)/2
}

// hasLoginCookies reports whether the affinity cookie binds the users to their servers.
func (s site) hasLoginCookies() bool { return s.client.logsIn && s.keys != onlyIP }
