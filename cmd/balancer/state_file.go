package main

import (
	"context"
	"path/filepath"

	"github.com/halleycomet/halley/internal/program/cli"
)

// statePath returns the file in which drains and learnt sessions outlast a restart, or "" if there is none. systemd
// lists a unit's state directories in the variable.
func statePath(call cli.Call) string {
	list, _ := call.LookupEnv("STATE_DIRECTORY")
	if dirs := filepath.SplitList(list); len(dirs) > 0 {
		return filepath.Join(dirs[0], "state.jsonl")
	}
	return ""
}

func (p *process) keepDrains(ctx context.Context) error {
	p.balancer.KeepDrains(ctx, p.statePath)
	return nil
}

func (p *process) saveState() {
	if p.ownsFiles() {
		p.balancer.SaveState(p.statePath)
	}
}
