package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"time"

	"github.com/halleycomet/halley/balancer"
	"github.com/halleycomet/halley/internal/program/admin"
	"github.com/halleycomet/halley/internal/program/cli"
)

func rebalanceCommand() cli.Command {
	return cli.Command{
		Name:  "rebalance",
		Brief: "Move clients from busier servers to less loaded ones.",
		Declare: func(s *cli.Settings) cli.Action {
			wait := false
			admin := declareAdmin(s)
			s.Bool(&wait, "wait", "Print the progress and wait until rebalancing ends. The command fails if the load is still uneven.")
			return cli.Action{
				Check: func() error { return admin.checkSettings(s) },
				Run: func(ctx context.Context, call cli.Call) error {
					var status *balancer.RebalanceStatus
					if err := admin.requestJSON(ctx, http.MethodPost, "/rebalance", &status); err != nil {
						return err
					}
					peers := &peerWatch{admin: admin, warnings: call.Stderr}
					if !wait {
						_, _ = peers.fetchPeers(ctx) // only for its warnings
						_, err := fmt.Fprintln(call.Stdout, "rebalancing; repeat the command with --wait to see the result")
						return err
					}
					return awaitRebalance(ctx, peers, call.Stdout, status)
				},
			}
		},
	}
}

// awaitRebalance prints the progress of a rebalancing until it has ended at all balancers.
func awaitRebalance(ctx context.Context, peers *peerWatch, w io.Writer, status *balancer.RebalanceStatus) error {
	tick := time.NewTicker(progressInterval)
	defer tick.Stop()
	for said := ""; status != nil; {
		sum, err := peers.sumRebalancing(ctx, *status)
		if err != nil {
			return err
		}
		if !sum.UnderWay() {
			return rebalanceResult(w, sum)
		}
		if line := fmt.Sprintf("clients moved: %d, to go: %d", sum.Moved, sum.Left); line != said && sum.Left > 0 {
			fmt.Fprintln(w, line)
			said = line
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return ctx.Err()
		}
		status = nil
		if err := peers.admin.requestJSON(ctx, http.MethodGet, "/rebalancing", &status); err != nil {
			return err
		}
	}
	return errors.New("the balancer has restarted meanwhile")
}

func rebalanceResult(w io.Writer, status *balancer.RebalanceStatus) error {
	moved := fmt.Sprintf("clients moved: %d", status.Moved)
	if status.Denied > 0 {
		moved += fmt.Sprintf(", denied: %d", status.Denied)
	}
	switch {
	case status.Stopped:
		return errors.New(moved + "; stopped, because most were denied a new session. A client cannot move if only its server has its login")
	case status.Even:
		_, err := fmt.Fprintln(w, moved+"; the load is even")
		return err
	case status.Unmovable > 0:
		return fmt.Errorf("%s; the load is still uneven: %d cannot be moved, because they are routed by client IP, "+
			"or poll with a cookie that other tabs or Bayeux paths may share", moved, status.Unmovable)
	}
	return errors.New(moved + "; the load is still uneven: clients did not poll within drain-time, arrived slowly or went " +
		"elsewhere, or the set of servers kept changing")
}

// rebalanceAction is the admin action behind rebalance. It returns the status.
func rebalanceAction(b *balancer.Balancer) admin.Action {
	return func(r *http.Request) (any, error) {
		if err := admin.CheckParams(r.URL.Query()); err != nil {
			return nil, &admin.Failure{Status: http.StatusBadRequest, Err: err}
		}
		if err := b.Rebalance(); err != nil {
			return nil, &admin.Failure{Status: http.StatusConflict, Err: err}
		}
		awaitPeers(r.Context(), b)
		return b.Rebalancing(), nil
	}
}
