package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/internal/testing/poll"
	"github.com/rundigitalplatform/rookery/test/lab"
	"github.com/rundigitalplatform/rookery/test/loss"
	"github.com/rundigitalplatform/rookery/volume"
)

// measureSynchronous compares the memory, the writes at rest and the failover of a volume with and without synchrony.
func measureSynchronous(ctx context.Context, b *bench) (all []figure, err error) {
	err = b.inLab(ctx, lab.Options{Peers: 3, Fragile: true, Tied: true}, func(l *lab.Lab) error {
		site, err := loss.Deploy(ctx, l, "localhost/busybox:1")
		if err != nil {
			return err
		}
		own := &bench{bin: b.bin, lab: l, say: b.say}
		atRest, err := own.synchronousAtRest(ctx)
		if err != nil {
			return err
		}
		failover, err := own.synchronousFailover(ctx, site)
		all = append(atRest, failover)
		return err
	})
	return all, err
}

// synchronousAtRest is the most memory that a peer's daemon and journal process gain, and what then reaches the disks.
func (b *bench) synchronousAtRest(ctx context.Context) ([]figure, error) {
	const work = `for i in $(seq 50); do dd if=/dev/urandom of=/data/file bs=64k count=16 conv=notrunc,fsync; done`
	var gained [3]float64
	for _, synchronous := range []bool{false, true} {
		if err := b.setSynchronous(ctx, synchronous); err != nil {
			return nil, err
		}
		_, err := b.lab.Run(ctx, "h1", "rookery", "-n", loss.Namespace, "exec", loss.Volume+"-0", "--", "sh", "-ec", work)
		if err := errors.Join(err, b.settle(ctx, lab.CalmDown+writeback)); err != nil {
			return nil, err
		}
		for i, h := range b.lab.Peers() {
			f, err := b.lab.Footprint(ctx, h.Name)
			if err != nil {
				return nil, err
			}
			gained[i] = megabytes(f.Anonymous["daemon"]+f.Anonymous["journal"]) - gained[i]
		}
	}
	err := b.settle(ctx, 5*time.Minute) // in which the ledger saves the last heads, once
	before, unread := disksWritten(b.lab)
	err = errors.Join(err, unread, b.settle(ctx, 2*time.Minute))
	after, unread := disksWritten(b.lab)
	written := max(after[0]-before[0], after[1]-before[1], after[2]-before[2])
	return []figure{
		{name: "synchronous/memory", value: slices.Max(gained[:]), unit: "MB", yardstick: fmt.Sprintf("%.1f", gained), budget: 20},
		{name: "synchronous/idle-writes", value: float64(written) / 2, unit: "bytes/min", yardstick: "-", budget: 1},
	}, errors.Join(err, unread)
}

// synchronousFailover crashes the primary's machine, with and without synchrony by turns.
func (b *bench) synchronousFailover(ctx context.Context, site *loss.Site) (figure, error) {
	crash := loss.Ways()[slices.IndexFunc(loss.Ways(), func(w loss.Way) bool { return w.Name == "crash" })]
	took := map[bool][]float64{}
	for turn := range 10 {
		synchronous := turn%2 == 0
		if err := b.setSynchronous(ctx, synchronous); err != nil {
			return figure{}, err
		}
		outcome, err := site.Lose(ctx, crash)
		if err != nil {
			return figure{}, err
		}
		took[synchronous] = append(took[synchronous], outcome.Took[loss.Volume].Seconds())
	}
	b.say(fmt.Sprintf("seconds of a failover: %.1f, without synchrony %.1f", took[true], took[false]))
	ours, ordinary := median(took[true]), median(took[false])
	// A tenth is for the moment at which gossip probes the peer.
	return figure{name: "synchronous/failover", value: ours / ordinary, unit: "x", budget: 1.1,
		yardstick: fmt.Sprintf("%.1f s, an asynchronous volume %.1f s", ours, ordinary)}, nil
}

// setSynchronous changes the volume of package loss, and waits until its pod can write to it.
func (b *bench) setSynchronous(ctx context.Context, is bool) error {
	_, err := b.lab.Run(ctx, "h1", "rookery", "-n", loss.Namespace, "annotate", "pvc", "--all", "--overwrite",
		fmt.Sprintf("%s=%t", volume.SynchronousAnnotation, is))
	if err := errors.Join(err, awaitInSync(ctx, b.lab, is)); err != nil {
		return err
	}
	return b.until(ctx, 3*time.Minute, func() error {
		_, err := b.lab.Run(ctx, "h1", "rookery", "-n", loss.Namespace, "exec", loss.Volume+"-0", "--", "touch", "/data/file")
		return err
	})
}

// awaitInSync returns when all volumes are synchronous or none is, and each has a copy in sync.
func awaitInSync(ctx context.Context, l *lab.Lab, synchronous bool) error {
	api, err := l.API()
	if err != nil {
		return err
	}
	return poll.Retry(ctx, 3*time.Minute, 300*time.Millisecond, func() error {
		list, err := api.CoreV1().PersistentVolumes().List(ctx, metav1.ListOptions{})
		if err != nil {
			return err
		}
		for _, pv := range list.Items {
			if r := volume.RecordOf(&pv, nil); (r.Synchronous != "") != synchronous || len(r.InSync) == 0 {
				return fmt.Errorf("%s has the state %s", r.Claim, pv.Annotations[volume.StateAnnotation])
			}
		}
		return nil
	})
}
