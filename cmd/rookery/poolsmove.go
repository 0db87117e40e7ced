package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"
	v1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/admin/adminapi"
	"github.com/rundigitalplatform/rookery/api/alias/lookup"
	"github.com/rundigitalplatform/rookery/internal/printable"
	"github.com/rundigitalplatform/rookery/volume"
	"github.com/rundigitalplatform/rookery/volume/inventory"
	"github.com/rundigitalplatform/rookery/volume/operation/claims"
)

// followMoves shows the moves of the pools that look picks, until that is done or fails, or all of them are stuck.
func followMoves(c *cobra.Command, client *adminapi.Client,
	look func(all []inventory.Pool) (left []inventory.Pool, done bool, err error)) error {
	for told := map[string]bool{}; ; {
		all, err := client.Pools(c.Context())
		var left []inventory.Pool
		if done := false; err == nil {
			if left, done, err = look(all); done {
				return err
			}
		}
		var stuck error
		moving, aliases := false, aliasesIn(left)
		for _, p := range left {
			for _, m := range p.Moves {
				if text := describeMove(p, m, aliases); m.Stuck != "" {
					stuck = errors.Join(stuck, errors.New(text))
				} else if moving = true; !told[text] {
					told[text] = true
					fmt.Fprintln(c.OutOrStdout(), text)
				}
			}
		}
		if err == nil && !moving {
			err = stuck
		}
		if err = cmp.Or(err, claims.Pause(c.Context(), time.Second)); err != nil {
			return fmt.Errorf("%w\nThe request stands, and is tried again by itself: `rookery pools` shows it", err)
		}
	}
}

// moveToPool has the volume of a claim ask for a pool, and waits until all peers that answer have moved it.
func moveToPool(c *cobra.Command, namespace, claim, pool string, wait bool) error {
	ctx := c.Context()
	client, err := dialVolumes()
	if err != nil {
		return err
	}
	pv, err := claims.Volume(ctx, client.api, namespace, claim)
	if err != nil {
		return err
	} else if volume.Name(pv) == "" {
		return fmt.Errorf("the volume of claim %s is not on the peers' disks, so it has no pool",
			lookup.Claim(ctx, client.api, namespace, claim))
	}
	all, err := client.Pools(ctx)
	if err != nil {
		return fmt.Errorf("list pools: %w", err)
	}
	if p, err := poolOf(all, volume.Home(pv), pool); errors.Is(err, errNoPool) && volume.Kind(pv) == volume.KindReplicated {
		return fmt.Errorf("%w. Or first move the volume to a peer that has it", err)
	} else if err != nil {
		return err
	} else if (p.Fault != "" || p.Successor != "") && volume.InPool(pv) != pool { // a move can always be called off
		return fmt.Errorf("pool %s of %s takes no volumes: %s", pool, p.Peer, cmp.Or(printable.Line(p.Fault), "it is being removed"))
	}
	_, err = claims.Annotate(ctx, client.api, pv.Name, func(*v1.PersistentVolume) (claims.Annotations, error) {
		return claims.Annotations{volume.PoolAnnotation: &pool}, nil
	})
	if err != nil || !wait {
		return err
	}
	return awaitPool(c, client, namespace, claim, pool)
}

// awaitPool follows the moves of a volume that asks for a pool, or prefers it. An interruption calls off a move that waits
// for a program, which would otherwise restart the pods at any later time.
func awaitPool(c *cobra.Command, client volumeClient, namespace, claim, pool string) error {
	var name, waitsIn string // the PersistentVolume, and the pool that it has while it waits
	err := followMoves(c, client.Client, func(all []inventory.Pool) (left []inventory.Pool, done bool, err error) {
		pv, err := claims.Volume(c.Context(), client.api, namespace, claim)
		if err != nil {
			return nil, false, err
		} else if asked := cmp.Or(volume.PreferredPool(pv), volume.Pool(pv)); asked != pool {
			return nil, true, fmt.Errorf("the move was cancelled, or somebody has asked for pool %s meanwhile", asked)
		}
		name, waitsIn = pv.Name, ""
		for _, p := range all {
			p.Moves = slices.DeleteFunc(p.Moves, func(m inventory.PoolMove) bool { return m.Name != volume.Name(pv) || m.To != pool })
			if len(p.Moves) > 0 {
				if left = append(left, p); p.Moves[0].Waiting != "" {
					waitsIn = p.Name
				}
			}
		}
		_, err = poolOf(all, volume.Home(pv), pool)
		return left, len(left) == 0 && volume.InPool(pv) == pool, err
	})
	if err != nil && c.Context().Err() != nil && waitsIn != "" {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(c.Context()), 10*time.Second)
		defer cancel()
		if _, failed := claims.Annotate(ctx, client.api, name, func(*v1.PersistentVolume) (claims.Annotations, error) {
			return claims.Annotations{volume.PoolAnnotation: &waitsIn}, nil
		}); failed != nil {
			return errors.Join(err, fmt.Errorf("call the move off: %w", failed))
		}
		return fmt.Errorf("interrupted: the move was cancelled, and the volume stays in pool %s", waitsIn)
	} else if err == nil {
		_, err = fmt.Fprintf(c.OutOrStdout(), "The volume of claim %s is in pool %s.\n",
			lookup.Claim(c.Context(), client.api, namespace, claim), pool)
	}
	return err
}
