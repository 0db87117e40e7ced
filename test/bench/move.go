package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/rundigitalplatform/rookery/internal/backoff"
	"github.com/rundigitalplatform/rookery/test/lab"
	"github.com/rundigitalplatform/rookery/test/lab/labtest"
)

// movedPod writes the kernel's uptime, which all hosts of a lab share, ten times a second to a replicated
// volume with these annotations, of so many MB.
const movedPod = `
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: moved, annotations: {%s}}
spec: {storageClassName: replicated, accessModes: [ReadWriteOnce], resources: {requests: {storage: %dM}}}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: moved}
spec:
  selector: {matchLabels: {app: moved}}
  template:
    metadata: {labels: {app: moved}}
    spec:
      containers:
      - name: c
        image: localhost/busybox:1
        command:
        - sh
        - -c
        - trap exit TERM; while read now idle </proc/uptime; do echo $now >>/data/beats; usleep 100000; done
        volumeMounts: [{name: data, mountPath: /data}]
      volumes: [{name: data, persistentVolumeClaim: {claimName: moved}}]
`

// fillMoved makes so many directories of 10 MB, each with 500 files that cannot be compressed.
const fillMoved = `cd /data; mkdir 1
for j in $(seq 500); do dd if=/dev/urandom of=1/$j bs=20000 count=1 status=none; done
for i in $(seq 2 %d); do cp -r 1 $i; done; sync -f .`

// countMoved fails unless there are so many files.
const countMoved = `[ $(find /data/*/ -type f | wc -l) = %d ]`

// measureMove moves a volume of many files to the peer that has no copy of it, while its pod writes.
func measureMove(ctx context.Context, b *bench) (all []figure, err error) {
	err = b.inLab(ctx, lab.Options{Peers: 3}, func(l *lab.Lab) error {
		dirs := max(b.moveMB/10, 1)
		if err := startMoved(ctx, l, dirs, ""); err != nil {
			return err
		}
		v, err := awaitCopy(ctx, l)
		if err != nil {
			return err
		}
		has := func(name string) bool { return name == v.Peer || name == v.Copies[0].Peer }
		to := slices.DeleteFunc([]string{"h1", "h2", "h3"}, has)[0]
		if _, err := inMoved(ctx, l, ": >/data/beats; sleep 1"); err != nil {
			return err
		}
		began := time.Now()
		if _, err := l.Run(ctx, "h1", "rookery", "volumes", "move", "moved", to); err != nil {
			return err
		}
		took := time.Since(began)
		beats, err := inMoved(ctx, l, fmt.Sprintf("sleep 1; cat /data/beats; "+countMoved, dirs*500))
		if err != nil {
			return err
		}
		gap, err := longestGap(beats)
		all = []figure{{name: "move/pod-stopped", value: gap, unit: "s", budget: 5,
			yardstick: fmt.Sprintf("the whole move: %.0f", took.Seconds())}}
		return err
	})
	return all, err
}

// startMoved starts the pod, and fills its volume.
func startMoved(ctx context.Context, l *lab.Lab, dirs int, annotations string) error {
	manifest := filepath.Join(l.Dir, "moved.yaml")
	if err := os.WriteFile(manifest, fmt.Appendf(nil, movedPod, annotations, dirs*15+200), 0o600); err != nil {
		return err
	}
	if _, err := l.Run(ctx, "h1", "rookery", "apply", "-f", manifest); err != nil {
		return err
	}
	_, err := inMoved(ctx, l, fmt.Sprintf(fillMoved, dirs))
	return err
}

// inMoved runs a script in the pod, once that is ready.
func inMoved(ctx context.Context, l *lab.Lab, script string) (string, error) {
	if _, err := l.Run(ctx, "h1", "rookery", "rollout", "status", "deploy/moved", "--timeout=5m"); err != nil {
		return "", err
	}
	return l.Run(ctx, "h1", "rookery", "exec", "deploy/moved", "--", "sh", "-ec", script)
}

// awaitCopy returns the only volume as soon as its copy has all that was written so far.
func awaitCopy(ctx context.Context, l *lab.Lab) (v labtest.Volume, _ error) {
	api, err := l.API()
	if err != nil {
		return v, err
	}
	for written := time.Now(); time.Since(written) < 30*time.Minute && backoff.Sleep(ctx, 100*time.Millisecond); {
		var only [1]labtest.Volume
		data, failed := api.Discovery().RESTClient().Get().AbsPath("/rookery/v1/volumes").DoRaw(ctx)
		if err = errors.Join(failed, json.Unmarshal(data, &only)); err != nil {
			continue
		}
		if err = only[0].Copied(written); err == nil {
			return only[0], nil
		}
	}
	return v, errors.Join(err, ctx.Err())
}

// longestGap is the largest difference between two numbers in a row.
func longestGap(numbers string) (gap float64, _ error) {
	var last float64
	for i, word := range strings.Fields(numbers) {
		now, err := strconv.ParseFloat(word, 64)
		if err != nil {
			return 0, fmt.Errorf("read when the pod wrote: %w", err)
		}
		if i > 0 {
			gap = max(gap, now-last)
		}
		last = now
	}
	if gap == 0 {
		return 0, errors.New("the pod has not written")
	}
	return gap, nil
}
