package fleet

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/rundigitalplatform/rookery/admin/machines"
)

// Cluster is what an upgrade needs of the cluster.
type Cluster interface {
	Status(ctx context.Context) (Status, error)
	// Drain returns when the pods of a peer have moved away.
	Drain(ctx context.Context, peer string) error
	Uncordon(ctx context.Context, peer string) error
}

// Upgrade gives other peers the operator's version.
type Upgrade struct {
	Operator
	Cluster        Cluster
	User, Identity string            // for SSH; "": as before, or as ssh chooses
	SSH            map[string]string // destinations, by peer
	Drain          bool              // move a peer's pods away first
}

// Run upgrades the named peers, or all that lack the version, the leader last. It waits until each is well again, and
// stops at the first that fails. It may be interrupted and run again.
func (u Upgrade) Run(ctx context.Context, names []string) error {
	s, err := u.Cluster.Status(ctx)
	if err != nil {
		return fmt.Errorf("list peers: %w", err)
	}
	peers := s.Peers
	for name := range u.SSH {
		if !slices.ContainsFunc(peers, func(p Peer) bool { return p.Name == name }) {
			return fmt.Errorf("--ssh: there is no peer %q: see `rookery peers`", name)
		}
	}
	order, err := upgradeOrder(peers, names, u.Offer.Version)
	if err != nil {
		return err
	}
	if err := inTurn(order, func(name string) error { return u.one(ctx, name) }); err != nil {
		return err
	}
	fmt.Fprintf(u.Out, "every peer that was asked for has version %s\n", u.Offer.Version)
	return nil
}

func (u Upgrade) one(ctx context.Context, name string) error {
	before, err := u.Cluster.Status(ctx)
	if err != nil {
		return fmt.Errorf("ask for the status: %w", err)
	}
	if err := canRestart(before, name); err != nil {
		return err
	}
	at := slices.IndexFunc(before.Peers, func(p Peer) bool { return p.Name == name })
	if at < 0 {
		return errors.New("it was removed meanwhile: run the command again")
	}
	r, err := u.connectPeer(ctx, name, u.targets(ctx, before.Peers[at]))
	if err != nil {
		return err
	}
	defer r.Close()
	r.remember(name)
	drain := u.Drain && !before.Peers[at].Witness
	if drain {
		fmt.Fprintf(u.Out, "%s: moving its pods away\n", name)
		err = u.Cluster.Drain(ctx, name)
	}
	if err == nil {
		err = r.take(ctx, name, func(m machines.Machine) ([]machines.Step, error) { return machines.Upgrade(m, u.Offer) })
	}
	if err == nil {
		fmt.Fprintf(u.Out, "%s: waiting until it is healthy\n", name)
		err = well(ctx, u.Cluster.Status, name, u.Offer.Version, before)
	}
	if drain { // its pods can come back also if something failed: then it still has the earlier version
		err = errors.Join(err, u.Cluster.Uncordon(context.WithoutCancel(ctx), name))
	}
	return err
}

// targets are the ways to a peer, in the order in which they are tried.
func (u Upgrade) targets(ctx context.Context, p Peer) (all []machines.Target) {
	if given, ok := u.SSH[p.Name]; ok {
		target := machines.Target{Destination: given, Identity: u.Identity}
		if !strings.Contains(given, "@") {
			target = target.With(u.User, "")
		}
		return []machines.Target{target}
	}
	known, err := u.Targets.Read()
	if err != nil {
		fmt.Fprintf(u.Out, "%s: how it was reached before is not known: %v\n", p.Name, err)
	}
	if target, ok := known[p.Name]; ok {
		all = append(all, target.With(u.User, u.Identity))
	}
	for _, destination := range append(machines.Aliases(ctx, p.Name, p.Address), "root@"+p.Address) {
		all = append(all, machines.Target{Destination: destination}.With(u.User, u.Identity))
	}
	return all
}

// well waits until a peer runs the version, and as many pods are ready as before.
func well(ctx context.Context, status func(context.Context) (Status, error), name, version string, before Status) error {
	ctx, cancel := context.WithTimeout(ctx, 3*time.Minute)
	defer cancel()
	for {
		now, err := status(ctx)
		if err == nil {
			err = notYet(now, name, version, before)
		}
		if err == nil {
			return nil
		}
		select {
		case <-ctx.Done():
			if errors.Is(ctx.Err(), context.Canceled) {
				return errors.New("interrupted; it has the new version. Run the same command again for the other peers")
			}
			return fmt.Errorf("%w, after 3 minutes: see `rookery status`", err)
		case <-time.After(time.Second):
		}
	}
}
