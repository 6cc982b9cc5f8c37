package yardstick

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"time"
)

// process is one run of a server. It keeps logins and sessions in its memory.
type process struct {
	ctx    context.Context // It ends with the process.
	kill   context.CancelFunc
	server int

	mu      sync.Mutex
	expires map[string]time.Time // by the ID of a login or session
}

func newProcess(ctx context.Context, server int) *process {
	ctx, kill := context.WithCancel(ctx)
	return &process{ctx: ctx, kill: kill, server: server, expires: map[string]time.Time{}}
}

// create returns the ID of a new login or session.
func (p *process) create(lifetime time.Duration) string {
	p.mu.Lock()
	defer p.mu.Unlock()
	id := fmt.Sprintf("s%d-%d", p.server, rand.Uint32())
	p.expires[id] = time.Now().Add(lifetime)
	return id
}

// serverOf returns the number of the server that has created an ID.
func serverOf(id string) (server int) {
	fmt.Sscanf(id, "s%d-", &server)
	return server
}

func (p *process) knows(id string) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return !time.Now().After(p.expires[id])
}

// renew prolongs a login or session, and reports whether the process knows it.
func (p *process) renew(id string, lifetime time.Duration) bool {
	if !p.knows(id) {
		return false
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.expires[id] = time.Now().Add(lifetime)
	return true
}
