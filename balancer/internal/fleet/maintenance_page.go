package fleet

// A maintenance page gets new visitors by its rank, like any other server. This file shows it to the users that a failing server holds.

// isMaintenancePage reports whether the server is a backup with no sign of the application.
func (c *Comet) isMaintenancePage() bool {
	return c.Backup() && !c.SpeaksBayeux() && !c.hasLoginFilter.Load()
}

// maintenancePageFor returns the maintenance page that a user of c sees instead of its errors, or nil. There is one only while no other
// server has a better rank. The caller sets no cookie, so that the user finds the login again when c recovers.
func (s *Snapshot) maintenancePageFor(c *Comet, address uint64) *Comet {
	if !c.assessment().yieldsToMaintenancePage {
		return nil
	}
	if best := chooseByHashAmong(s.Comets, address, workAppRequest.rank); best != nil && best.isMaintenancePage() {
		return best
	}
	return nil
}
