package yardstick

import (
	"fmt"
	"testing"
	"time"
)

// namedSites have shown faults of a release, or of a draft of a rule. Each runs once with each of its seeds, so choose a site that is far from any threshold,
// and seeds with which the faulty code fails every time.
var namedSites = map[string]struct {
	site  site
	seeds []uint64
}{
	"one failed check logs addresses out": {
		site{servers: 2, keys: onlyIP, check: checkConnect, client: browserWithLogin, isBusy: true, fault: notFound, failing: 1, lasts: 2 * time.Second},
		[]uint64{0, 1},
	},
	"two seconds of errors end sessions": {
		site{servers: 2, keys: defaultKeys, check: checkConnect, client: browserWithLogin, fault: badGateway, failing: 1, lasts: 2 * time.Second},
		[]uint64{1, 2},
	},
	"addresses never get the maintenance page": {
		site{servers: 2, backup: maintenancePage, keys: onlyIP, check: checkHealthPage, client: browserWithLogin, fault: databaseOutage, failing: 2, lasts: wholeRun},
		[]uint64{0, 1},
	},
	"addresses stay beyond max-ejected": {
		site{servers: 4, keys: onlyIP, check: checkHealthPage, client: browserWithLogin, fault: databaseOutage, failing: 3, lasts: wholeRun},
		[]uint64{1, 6},
	},
	"addresses wait for a backup behind a login filter": {
		site{servers: 1, backup: backupBehindLogin, keys: onlyIP, check: checkHealthPage, client: cookielessClient, fault: badGateway, failing: 1, lasts: wholeRun},
		[]uint64{0, 1},
	},
	"Faye's clients stay at a suspect server": {
		site{servers: 2, backup: backupBehindLogin, keys: defaultKeys, check: checkHealthPage, client: fayeClient, fault: databaseOutage, failing: 2, lasts: wholeRun},
		[]uint64{0, 1},
	},
	"returning browsers never get the maintenance page": {
		site{servers: 2, backup: maintenancePage, keys: defaultKeys, check: checkHealthPage, client: browserWithLogin, fault: databaseOutage, failing: 2, lasts: wholeRun},
		[]uint64{0, 1},
	},
	"polls meet the login filter of an outdone server": {
		site{
			servers: 3, backup: plainBackup, filtersUsers: true, repeatsRefusedConnects: true,
			keys: onlyIP, check: checkHealthPage, client: browserWithLogin, fault: databaseOutage, failing: 3, lasts: wholeRun,
		},
		[]uint64{0, 2},
	},
	"the maintenance page costs no login": {
		site{servers: 2, backup: maintenancePage, keys: defaultKeys, check: checkHealthPage, client: browserWithLogin, fault: databaseOutage, failing: 2, lasts: 15 * time.Second, stagger: 2 * time.Second},
		[]uint64{3, 5},
	},
}

func TestNamedSitesMeetOnlyHarmsThatTheManualStates(t *testing.T) {
	t.Parallel()
	for name, named := range namedSites {
		for _, seed := range named.seeds {
			t.Run(fmt.Sprint(name, "/", seed), func(t *testing.T) {
				t.Parallel()
				c := named.site.compare(t, seed)
				if harms := named.site.unexcused(c.worse); len(harms) > 0 {
					t.Errorf("%v: got %v, want no harm that a plain proxy spares and no exception covers%s", named.site, harms, c.details)
				}
			})
		}
	}
}
