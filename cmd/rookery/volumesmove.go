package main

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/spf13/cobra"
	"k8s.io/client-go/kubernetes"

	"github.com/rundigitalplatform/rookery/cmd/rookery/cli"
	"github.com/rundigitalplatform/rookery/peer/admin"
	"github.com/rundigitalplatform/rookery/volume/inventory"
	"github.com/rundigitalplatform/rookery/volume/move"
)

func volumesMoveCommand() *cobra.Command {
	var timeout time.Duration
	c := &cobra.Command{Use: "move [NAMESPACE/]CLAIM PEER", Short: "Move a replicated volume to another peer",
		Args: cobra.ExactArgs(2),
		Long: `Moves the volume of a claim to another peer, with the pods that use it and their
other replicated volumes. The data is copied while the pods run. Then they end,
the last changes are sent, and they start there; nothing is lost. Ctrl-C calls
the move off until a pod has ended: its successor may be on the other peer at
once, and volumes follow their pods.`,
		Example: `  rookery volumes move shop/data-postgres-0 pi3
  rookery volumes move data-postgres-0 pi3 -n shop --timeout 1d`}
	c.RunE = func(c *cobra.Command, args []string) error {
		namespace, claim, err := claimArgument(c, args[0])
		if err != nil {
			return err
		}
		cfg, err := clientConfig()
		if err != nil {
			return err
		}
		cfg.QPS = -1 // the default of 5 a second would keep the pods of a group down for longer
		api, err := kubernetes.NewForConfig(cfg)
		if err != nil {
			return fmt.Errorf("read kubeconfig: %w", err)
		}
		client, err := dial()
		if err != nil {
			return err
		}
		ctx, cancel := untilHangup(c.Context())
		defer cancel()
		if timeout > 0 {
			ctx, cancel = context.WithTimeout(ctx, timeout)
			defer cancel()
		}
		progress := &meter{errOut: c.ErrOrStderr()}
		to := peerArgument(args[1])
		m := move.Move{API: api, Out: progress.around(c.OutOrStdout()), Namespace: namespace, Claim: claim, To: to}
		plan, err := m.Plan(ctx)
		if err != nil {
			return err
		}
		var claims []string
		for _, name := range plan.Claims {
			claims = append(claims, namespace+"/"+name)
		}
		defer watchTransfers(ctx, client.Volumes, claims, to, progress)()
		return m.Run(ctx)
	}
	claimNamespaceFlag(c)
	c.Flags().Var(cli.DurationOrZero(&timeout, 0), "timeout",
		"how long it may take; then it is as after Ctrl-C (0: no limit)")
	return c
}

// watchTransfers shows how much of some claims (NAMESPACE/NAME) has been sent to a peer, until stop is called.
func watchTransfers(ctx context.Context, list func(context.Context) ([]admin.Volume, error), claims []string,
	peer string, progress *meter) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var watching sync.WaitGroup
	watching.Go(func() {
		defer progress.end()
		var shown string // the claim
		var sent int64
		for tick := time.Tick(time.Second); ; {
			select {
			case <-ctx.Done():
				return
			case <-tick:
			}
			all, err := list(ctx)
			if err != nil {
				continue // the move says so if the cluster cannot be reached, and does not depend on these figures
			}
			claim, now, total := transferTo(all, claims, peer)
			if claim != shown || now < sent {
				progress.begin(claim, total)
				shown, sent = claim, 0
			}
			progress.add(now - sent)
			sent = now
		}
	})
	return func() { cancel(); watching.Wait() }
}

// transferTo is the first of the claims that is being sent to a peer; "": none is.
func transferTo(all []admin.Volume, claims []string, peer string) (claim string, sent, total int64) {
	for _, v := range all {
		i := slices.IndexFunc(v.Transfers, func(t inventory.Transfer) bool { return t.Peer == peer })
		if i >= 0 && slices.Contains(claims, v.Claim) {
			return v.Claim, v.Transfers[i].Sent, v.Transfers[i].Total
		}
	}
	return "", 0, 0
}
