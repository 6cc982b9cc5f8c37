// Package tlsfiles makes TLS configurations from PEM files and reloads the files when they change.
//
// A [Set] holds a server's certificates. A [Dialer] holds a client's trusted authorities and its
// certificate. [Authorities] is a standalone pool, for servers that verify clients. Each lists its
// [File]s, which [RunAll] checks every [Period]. New contents apply to new connections. If new contents
// are unusable, the previous ones stay in use, and the failure is logged once and counted (see [files.Watcher]).
//
// A file with a damaged block is unusable as a whole (see [files.ParsePEM]). A certificate that has expired, or a block
// of a type that has no effect, only causes a warning.
//
// The minimum version is TLS 1.2, and the only protocol on top is HTTP/1: neither program speaks
// HTTP/2.
//
// Nothing here starts a goroutine except RunAll, which waits for those it starts.
package tlsfiles

import (
	"context"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"go.uber.org/zap"

	"github.com/halleycomet/halley/internal/files"
)

// Period is the interval at which files are checked for changes.
const Period = 5 * time.Second

// File is a file, or a group of files that are reloaded together when any of them changes. Metrics name
// it by the path of the first file.
type File struct {
	name     string
	files    *files.Watcher
	expires  func() time.Time            // nil if it does not expire
	warnings func(now time.Time) []error // about the contents in use; nil if there never are any
}

// RunAll reloads changed files, and logs warnings about their contents, until ctx ends.
func RunAll(ctx context.Context, files []*File, log *zap.Logger) {
	var all sync.WaitGroup
	for _, f := range files {
		all.Go(func() { f.files.Run(ctx, Period, log) })
		if f.warnings != nil {
			all.Go(func() { f.logWarnings(ctx, log) })
		}
	}
	all.Wait()
}

// FilesCollector returns the metrics of files, each with a "file" label.
func FilesCollector(files []*File) prometheus.Collector { return newCollector(files, true) }

type collector struct {
	files            []*File
	labelled         bool
	expires, reloads *prometheus.Desc
}

func newCollector(files []*File, labelled bool) collector {
	var labels []string
	if labelled {
		labels = []string{"file"}
	}
	return collector{
		files: files, labelled: labelled,
		expires: prometheus.NewDesc("halley_tls_certificate_expiry_timestamp_seconds", "Expiry of the certificate, in Unix time.", labels, nil),
		reloads: prometheus.NewDesc("halley_tls_reloads_total", "Reloads of changed certificate and CA files, by result (ok, failed).", append(labels, "result"), nil),
	}
}

// Describe implements prometheus.Collector.
func (c collector) Describe(out chan<- *prometheus.Desc) {
	out <- c.expires
	out <- c.reloads
}

// Collect implements prometheus.Collector.
func (c collector) Collect(out chan<- prometheus.Metric) {
	seen := make(map[string]bool)
	for _, f := range c.files {
		if seen[f.name] {
			continue // used in two places, counted once
		}
		seen[f.name] = true
		var labels []string
		if c.labelled {
			labels = []string{f.name}
		}
		if f.expires != nil {
			out <- prometheus.MustNewConstMetric(c.expires, prometheus.GaugeValue, float64(f.expires().Unix()), labels...)
		}
		ok, failed := f.files.Counts()
		out <- prometheus.MustNewConstMetric(c.reloads, prometheus.CounterValue, float64(ok), append(labels, "ok")...)
		out <- prometheus.MustNewConstMetric(c.reloads, prometheus.CounterValue, float64(failed), append(labels, "failed")...)
	}
}
