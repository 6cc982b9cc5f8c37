// Package healthcheck asks comets whether they are well, and says what follows from the answers.
//
// [Run] runs one check over HTTP: a small Bayeux request, a whole session, or a page. A [Record]
// remembers recent results and decides which lifecycle event, if any, a new result causes.
//
// Each check uses a new connection, and sends back the cookies of earlier ones ([Jar]), so that all checks share one HTTP session
// on the server. If a health page fails or is slow, a [Connect] check, the probe, tells a failing page from a dead server.
//
// Only the probe beside a slow health page has a goroutine, which ends with its check. The caller schedules the checks and acts on the events.
package healthcheck
