package main

import (
	"context"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"go.uber.org/zap"

	"github.com/halleycomet/halley/balancer"
	"github.com/halleycomet/halley/balancer/settings"
	"github.com/halleycomet/halley/internal/files"
	"github.com/halleycomet/halley/internal/logmsg"
	"github.com/halleycomet/halley/internal/program/cli"
)

// watchPeriod is the pause between two checks of the --config file. A mistake is reported at the
// second check, since the file may be incomplete at the first.
const watchPeriod = time.Second

// reloader reads the settings again from all sources, at SIGHUP and when the file has changed, and applies
// those that need no restart. It works in the goroutine that calls run.
type reloader struct {
	// Fixed after construction.
	log          *zap.Logger
	level        zap.AtomicLevel
	balancer     *balancer.Balancer
	readSettings func() (*settings.Program, error)
	initial      *settings.Program // the settings at startup
	sighup       chan os.Signal    // SIGHUP
	file         *files.Watcher    // nil: not watched
	total        *prometheus.CounterVec
	lastOK       prometheus.Gauge
	lastOKTime   prometheus.Gauge

	// needRestart has the changed settings that are not in force. Its readers do not take mu, which is held while files are read.
	needRestart atomic.Pointer[[]string]

	mu sync.Mutex
	// Guarded by mu.
	configuredLevel cli.LogLevel // the configured level, ignoring changes through the admin listener
	running         bool         // startup is complete
}

func newReloader(p *process, call cli.Call, sighup chan os.Signal) *reloader {
	r := &reloader{
		log: p.log, level: p.level, balancer: p.balancer, initial: p.set, sighup: sighup, configuredLevel: *p.set.LogLevel,
		readSettings: func() (set *settings.Program, err error) {
			err = call.ReloadSettings(func(s *cli.Settings) cli.Action {
				set = settings.Declare(s)
				return cli.Action{Check: set.Check}
			})
			return set, err
		},
		total: prometheus.NewCounterVec(prometheus.CounterOpts{
			Namespace: "halley", Name: "config_reloads_total",
			Help: "Reloads of the settings, by result: applied (even if some need a restart), unchanged, failed.",
		}, []string{"result"}),
		lastOK: prometheus.NewGauge(prometheus.GaugeOpts{
			Namespace: "halley", Name: "config_last_reload_success", Help: "1 if the last reload succeeded, else 0.",
		}),
		lastOKTime: prometheus.NewGauge(prometheus.GaugeOpts{
			Namespace: "halley", Name: "config_last_reload_success_timestamp_seconds", Help: "Time of the last successful reload, in Unix time.",
		}),
	}
	for _, result := range []string{"applied", "unchanged", "failed"} {
		r.total.WithLabelValues(result)
	}
	r.lastOK.Set(1)
	r.lastOKTime.SetToCurrentTime()
	if path := p.set.Source.File(); path != "" && p.set.WatchConfig {
		r.file = files.NewWatcher(func([][]byte) error { return r.reload() }, path)
		r.file.OnChange(func(err error) {
			if err != nil {
				r.reportFailure(err)
			}
		})
		// Record the file's current contents. If it has changed since startup and now has a mistake, the
		// first checks in run report that.
		_ = r.file.Load()
	}
	return r
}

func (r *reloader) collectors() []prometheus.Collector {
	return []prometheus.Collector{r.total, r.lastOK, r.lastOKTime}
}

// run reloads the settings when needed, until ctx ends.
func (r *reloader) run(ctx context.Context) error {
	r.mu.Lock()
	r.running = true
	r.mu.Unlock()
	var watching sync.WaitGroup
	if r.file != nil {
		watching.Go(func() { r.file.Run(ctx, watchPeriod, r.log) })
	}
	defer watching.Wait()
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-r.sighup:
			r.balancer.ReopenAccessLog()
			if err := r.reload(); err != nil {
				r.reportFailure(err)
			}
		}
	}
}

// reload reads and applies the settings. If there is any mistake, nothing changes.
func (r *reloader) reload() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	next, err := r.readSettings()
	if err != nil {
		return err
	}
	applied, restart, err := r.balancer.Reload(balancer.Config{Balancer: next.Balancer})
	if err != nil {
		return err
	}
	if level := *next.LogLevel; level != r.configuredLevel {
		r.level.SetLevel(level.Zap())
		r.configuredLevel = level
		applied = append(applied, "log-level")
	}
	next.Balancer = r.initial.Balancer // The balancer has compared its own settings, so only the others are left.
	_, others := r.initial.Source.Changed(next.Source)
	restart = append(restart, others...)
	r.needRestart.Store(&restart)
	result := "unchanged"
	if len(applied)+len(restart) > 0 {
		result = "applied"
	} else if !r.running {
		return nil // the initial load found no change; do not count it as a reload
	}
	for _, warning := range next.Source.Warnings() {
		r.log.Warn("settings applied with warnings", zap.String("warning", warning))
	}
	r.total.WithLabelValues(result).Inc()
	r.lastOK.Set(1)
	r.lastOKTime.SetToCurrentTime()
	log := r.log.Info
	if len(restart) > 0 {
		log = r.log.Warn
	}
	log(logmsg.SettingsReloaded, zap.Strings("applied", applied), zap.Strings("need_restart", restart))
	return nil
}

// awaitingRestart returns the changed settings that take effect only after a restart.
func (r *reloader) awaitingRestart() []string {
	if names := r.needRestart.Load(); names != nil {
		return *names
	}
	return nil
}

// reportFailure reports a reload with mistakes.
func (r *reloader) reportFailure(err error) {
	r.total.WithLabelValues("failed").Inc()
	r.lastOK.Set(0)
	r.log.Error("the settings have mistakes: those of before stay in force", zap.Strings("mistakes", cli.Mistakes(err)))
}
