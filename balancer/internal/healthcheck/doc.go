// Package healthcheck asks comets whether they are well, and says what follows from the answers.
//
// [Run] runs one check over HTTP: a small Bayeux request, a whole session, or a page. A [Record]
// remembers recent results and decides which lifecycle event, if any, a new result causes.
//
// Only the probe beside a slow health page has a goroutine, which ends with its check. The caller schedules the checks and acts on the events.
package healthcheck
