package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/halleycomet/halley/internal/program/cli"
	"github.com/halleycomet/halley/internal/test/testenv"
)

func runStore(ctx context.Context, secret string, stderr io.Writer, args ...string) int {
	return program(nil).Run(ctx, cli.Call{
		Args: args, Stdout: io.Discard, Stderr: stderr,
		LookupEnv: func(name string) (string, bool) {
			value, ok := map[string]string{"HALLEY_OORT_SECRET": secret}[name]
			return value, ok
		},
	})
}

func TestStoreRunsAndAnswersChecks(t *testing.T) {
	t.Parallel()
	addr, dir := testenv.Addr(t), t.TempDir()
	health := func(secret string) int {
		return runStore(t.Context(), secret, io.Discard, "store-health", "--listen", addr)
	}
	if status := health("former"); status != cli.ExitFailed {
		t.Fatalf("no store: status %d", status)
	}
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	ended := make(chan int, 1)
	go func() {
		ended <- runStore(ctx, "recent,former", io.Discard, "store", "--listen", addr, "--store-dir", dir)
	}()
	for _, secret := range []string{"former", "recent"} {
		testenv.Until(t, time.Minute, "a check with "+secret, func() bool { return health(secret) == cli.ExitDone })
	}
	if status := health(""); status != cli.ExitFailed {
		t.Errorf("no secret: status %d", status)
	}
	stop()
	if status := testenv.Receive(t, time.Minute, "the end", ended); status != cli.ExitDone {
		t.Errorf("status %d", status)
	}
}

func TestStoreReportsMistakes(t *testing.T) {
	t.Parallel()
	for args, want := range map[string]string{
		"":                       "store-dir: a directory is needed",
		"--admin 0.0.0.0:42":     "HALLEY_ADMIN_TOKEN",
		"--admin 127.0.0.1:4222": "already the address of listen",
		"--listen 0.0.0.0:42":    "HALLEY_OORT_SECRET",
		"--store-nodes a=127.0.0.1:1,b=127.0.0.1:2": "--store-nodes: 2 listed, but a store has one node or three",
	} {
		var said strings.Builder
		if status := runStore(t.Context(), "", &said, strings.Fields("store "+args)...); status != cli.ExitUsage || !strings.Contains(said.String(), want) {
			t.Errorf("%s: status %d, %s; want %q", args, status, &said, want)
		}
	}
}

func TestStoreHasAnAdminListener(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ nodes, status, ready string }{
		"alone":             {"", "200", "1"},
		"without its peers": {"a=" + testenv.Addr(t) + ",b=" + testenv.Addr(t) + ",c=" + testenv.Addr(t), "503", "0"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			listen, admin, dir := testenv.Addr(t), testenv.Addr(t), t.TempDir()
			ended, log := make(chan int, 1), newOutput()
			go func() {
				ended <- runStore(t.Context(), "", log, "store", "--listen", listen, "--admin", admin, "--store-dir", dir,
					"--name", "a", "--store-nodes", c.nodes)
			}()
			t.Cleanup(func() {
				if status := <-ended; status != cli.ExitDone {
					t.Errorf("got status %d, want 0:\n%s", status, log)
				}
			})
			await := func(path, pattern string) {
				t.Helper()
				testenv.Until(t, time.Minute, pattern+" at "+path, func() bool {
					answer, err := http.Get("http://" + admin + path)
					if err != nil {
						return false
					}
					defer answer.Body.Close()
					body, _ := io.ReadAll(answer.Body)
					return regexp.MustCompile(pattern).MatchString(fmt.Sprintf("%d %s", answer.StatusCode, body))
				})
			}
			await("/healthz", "^200")
			await("/readyz", "^"+c.status+" (ok|ready|JetStream)")
			await("/metrics", `(?s)\nhalley_store_damaged 0.*\nhalley_store_disk_free_bytes [1-9].*\nhalley_store_ready `+c.ready)
			if err := os.MkdirAll(filepath.Join(dir, "damaged", "earlier"), 0o700); err != nil {
				t.Fatal(err)
			}
			await("/metrics", `\nhalley_store_damaged 1`)
		})
	}
}

func TestWhenAStoreNodeHasStarted(t *testing.T) {
	t.Parallel()
	const never = 1000
	for name, c := range map[string]struct{ healthyAt, aloneAfter, aloneUntil, want int }{ // seconds
		"the only node":                   {1, 0, never, 1},
		"the first of three":              {never, 0, never, 5},
		"the first, with a long log":      {never, 20, never, 25},
		"finds the others and catches up": {30, 0, 2, 30},
		"never catches up":                {never, 0, 2, 60},
	} {
		testenv.Run(t, func(t *testing.T) {
			second := 0
			check := checkStoreStart(func() error {
				if second < c.healthyAt {
					return errors.New("behind")
				}
				return nil
			}, func() bool { return c.aloneAfter < second && second < c.aloneUntil })
			for ; second <= c.want; second++ {
				if started, err := check(); started != (second == c.want) || (err == nil) != (second >= c.healthyAt) {
					t.Fatalf("%s, after %d s: started: %v, %v", name, second, started, err)
				}
				time.Sleep(time.Second)
			}
		})
	}
}
