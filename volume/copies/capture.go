package copies

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"sync"
	"time"
)

// The steps of a capture, as a peer is asked for them.
const (
	stepCheck    = "check"    // only say whether it could be done
	stepPrepare  = "prepare"  // take snapshots that nobody wants, so that the next ones take little time
	stepFreeze   = "freeze"   // freeze the pods, for [frozenAtMost]
	stepSnapshot = "snapshot" // take and pin the snapshots; then thaw, if there is a Freeze
	stepThaw     = "thaw"
)

// captureStep is a question to the primary of volumes.
type captureStep struct {
	Step    string   `json:"step"`
	Freeze  string   `json:"freeze,omitempty"` // an ID, the same for the steps that belong together
	Volumes []string `json:"volumes"`
}

// Capturable says why a peer could not take part in a [Copier.Capture] of its volumes now; nil: it could.
func (c *Copier) Capturable(ctx context.Context, peer string, volumes []string) error {
	_, err := c.everywhere(ctx, map[string][]string{peer: volumes}, captureStep{Step: stepCheck})
	return err
}

// Capture takes snapshots of volumes, given by their primaries, at one moment, and returns their IDs by volume. They
// stay for [pinnedFor], or until the primary's daemon ends: the caller makes VolumeSnapshots of them meanwhile.
//
// With several peers, all freeze their pods before any takes a snapshot. Each then confirms that its pods were still
// frozen after its snapshots. So all have the state of the moment at which the last one was frozen.
func (c *Copier) Capture(ctx context.Context, volumes map[string][]string) (map[string]string, error) {
	if len(volumes) == 1 {
		return c.everywhere(ctx, volumes, captureStep{Step: stepSnapshot})
	}
	if _, err := c.everywhere(ctx, volumes, captureStep{Step: stepPrepare}); err != nil {
		return nil, err
	}
	freeze := rand.Text()
	freezing, cancel := context.WithTimeout(ctx, frozenAtMost/2) // the others do not wait for one that is silent
	defer cancel()
	_, err := c.everywhere(freezing, volumes, captureStep{Step: stepFreeze, Freeze: freeze})
	var ids map[string]string
	if err == nil {
		ids, err = c.everywhere(ctx, volumes, captureStep{Step: stepSnapshot, Freeze: freeze})
	}
	if err != nil {
		thawing, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Second)
		defer cancel()
		if _, err := c.everywhere(thawing, volumes, captureStep{Step: stepThaw, Freeze: freeze}); err != nil {
			c.cfg.Log.Warn("pods stay frozen until their peer's own time limit", "limit", frozenAtMost, "err", err)
		}
	}
	return ids, err
}

// everywhere has all peers do a step at the same time, and waits for all of them.
func (c *Copier) everywhere(ctx context.Context, volumes map[string][]string, step captureStep) (map[string]string, error) {
	peers := slices.Sorted(maps.Keys(volumes))
	answers, errs := make([]map[string]string, len(peers)), make([]error, len(peers))
	var asking sync.WaitGroup
	for i, peer := range peers {
		own := step
		own.Volumes = volumes[peer]
		asking.Go(func() {
			if answers[i], errs[i] = c.stepAt(ctx, peer, own); errs[i] != nil {
				errs[i] = fmt.Errorf("peer %s: %w", peer, errs[i])
			}
		})
	}
	asking.Wait()
	if err := errors.Join(errs...); err != nil {
		return nil, err
	}
	ids := map[string]string{}
	for _, some := range answers {
		maps.Copy(ids, some)
	}
	return ids, nil
}

// stepAt has a peer do a step. Only ctx limits that: without btrfs, a snapshot can take minutes.
func (c *Copier) stepAt(ctx context.Context, peer string, step captureStep) (ids map[string]string, err error) {
	if peer == c.cfg.Peer {
		return c.capturer.step(ctx, step)
	}
	err = c.remote.ask(ctx, peer, http.MethodPost, "capture", step, &ids)
	return ids, err
}

// KeptAs is the ID under which a peer keeps a snapshot that a volume has gone on without; "": it does not, or not yet.
func (c *Copier) KeptAs(ctx context.Context, peer, volume, snapshot string) (string, error) {
	inventory, err := c.Inventory(ctx, peer, false)
	for _, name := range slices.Sorted(maps.Keys(inventory.Data)) {
		if d := inventory.Data[name]; d.Kept != nil && d.Kept.Of == volume && d.Head.Snapshot == snapshot {
			return d.Kept.ID, err
		}
	}
	return "", err
}
