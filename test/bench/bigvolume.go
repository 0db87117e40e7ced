package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/prometheus/procfs"

	"github.com/rundigitalplatform/rookery/test/lab"
)

// changeMoved overwrites 100 files, which are 2 MB, all over so many directories.
const changeMoved = `cd /data; for j in $(seq 5 5 500); do
dd if=/dev/urandom of=$((RANDOM %% %d + 1))/$j bs=20000 count=1 conv=notrunc status=none; done`

// bigRounds take twice the 30 s after which btrfs cleans up deleted snapshots.
const bigRounds = 6

// bigVolume is the group for a claim with these annotations.
func bigVolume(name, annotations string) group {
	return group{name: name, measure: func(ctx context.Context, b *bench) ([]figure, error) {
		return b.measureBigVolume(ctx, name, annotations)
	}}
}

// measureBigVolume makes the same changes to a volume of many files and to one of a tenth of them. A cost that follows
// the changes has the ratio 1, and one that follows the size 10.
func (b *bench) measureBigVolume(ctx context.Context, name, annotations string) ([]figure, error) {
	var costs [2][]figure
	for i, dirs := range []int{max(b.bigMB/100, 1), max(b.bigMB/10, 1)} {
		err := b.inLab(ctx, lab.Options{Peers: 3}, func(l *lab.Lab) (err error) {
			if err := startMoved(ctx, l, dirs, synchrony(false)+annotations); err != nil { // it measures snapshots
				return err
			}
			if costs[i], err = b.copyCosts(ctx, l, dirs); err != nil {
				return err
			}
			took, err := b.failOverMoved(ctx, l, dirs)
			costs[i] = append(costs[i], figure{name: "failover", value: took.Seconds(), unit: "s", budget: 1.2})
			return err
		})
		if err != nil {
			return nil, err
		}
	}
	var all []figure
	for i, big := range costs[1] {
		tenth := costs[0][i].value
		all = append(all, figure{name: name + "/" + big.name, value: big.value / tenth, unit: "x", budget: big.budget,
			yardstick: fmt.Sprintf("%.2f %s, a tenth %.2f", big.value, big.unit, tenth)})
	}
	return all, nil
}

// copyCosts are those of one incremental copy, with the budgets of their ratios.
func (b *bench) copyCosts(ctx context.Context, l *lab.Lab, dirs int) ([]figure, error) {
	v, err := awaitCopy(ctx, l)
	if err == nil {
		_, err = inMoved(ctx, l, ": >/data/beats")
	}
	if err != nil {
		return nil, err
	}
	var sent, took, cpu []float64
	for range bigRounds {
		mb, seconds, err := spent(l, v.Copies[0].Peer)
		if err == nil {
			_, err = inMoved(ctx, l, fmt.Sprintf(changeMoved, dirs))
		}
		if err == nil {
			v, err = awaitCopy(ctx, l)
		}
		if err != nil {
			return nil, err
		}
		took = append(took, time.Since(v.Copies[0].At).Seconds())
		mbAfter, secondsAfter, err := spent(l, v.Copies[0].Peer)
		if err != nil {
			return nil, err
		}
		sent, cpu = append(sent, mbAfter-mb), append(cpu, secondsAfter-seconds)
		b.say(fmt.Sprintf("copies of %d MB: %.2f MB, %.2f s, %.2f s of a core", dirs*10, sent, took, cpu))
	}
	beats, err := inMoved(ctx, l, "cat /data/beats")
	gap, unread := longestGap(beats)
	return []figure{
		{name: "copy-bytes", value: median(sent), unit: "MB", budget: 1.2},
		{name: "copy-time", value: median(took), unit: "s", budget: 2},
		{name: "copy-cpu", value: mean(cpu), unit: "s", budget: 2}, // it comes in bursts
		{name: "pod-stalled", value: gap, unit: "s", budget: 2},
	}, errors.Join(err, unread)
}

// spent is what a host has received so far, and the processor time of all daemons and of btrfs' own threads.
func spent(l *lab.Lab, host string) (mb, seconds float64, err error) {
	daemons, err := l.Daemons()
	all, unlisted := procfs.AllProcs()
	for _, p := range all {
		stat, _ := p.Stat() // it may have ended
		if strings.HasPrefix(stat.Comm, "btrfs-") || slices.Contains(slices.Collect(maps.Values(daemons)), p.PID) {
			seconds += stat.CPUTime()
		}
		if p.PID == daemons[host] {
			var devices procfs.NetDev
			devices, err = p.NetDev()
			mb = float64(devices["eth0"].RxBytes) / 1e6
		}
	}
	return mb, seconds, errors.Join(err, unlisted)
}

// failOverMoved has the primary lose power, and times how long the pod takes to run on another peer.
func (b *bench) failOverMoved(ctx context.Context, l *lab.Lab, dirs int) (time.Duration, error) {
	v, err := awaitCopy(ctx, l)
	if err != nil {
		return 0, err
	}
	began, next, pod := time.Now(), v.Copies[0].Peer, ""
	if err := l.Crash(ctx, v.Peer); err != nil {
		return 0, err
	}
	err = b.until(ctx, 10*time.Minute, func() (err error) { // the template fails while there is none
		pod, err = l.Run(ctx, next, "rookery", "get", "pods", "-o", "jsonpath={.items[0].metadata.name}",
			"--field-selector", "status.phase=Running,spec.nodeName!="+v.Peer)
		return err
	})
	took := time.Since(began)
	if err == nil {
		_, err = l.Run(ctx, next, "rookery", "exec", pod, "--", "sh", "-c", fmt.Sprintf(countMoved, dirs*500))
	}
	return took, err
}
