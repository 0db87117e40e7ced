package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"

	"github.com/rundigitalplatform/rookery/test/image"
	"github.com/rundigitalplatform/rookery/test/lab"
	"github.com/rundigitalplatform/rookery/volume"
)

// pgbenchPod takes an annotation of its claim, and also has a directory of the same disk.
const pgbenchPod = `
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: pgbench, annotations: {%s}}
spec: {storageClassName: replicated, accessModes: [ReadWriteOnce], resources: {requests: {storage: 2G}}}
---
apiVersion: v1
kind: Pod
metadata: {name: pgbench}
spec:
  securityContext: {runAsUser: 999}
  containers:
  - name: c
    image: localhost/pgbench:1
    command: [sleep, "1000000"]
    volumeMounts: [{name: plain, mountPath: /plain}, {name: replicated, mountPath: /replicated}]
  volumes: [{name: plain, emptyDir: {}}, {name: replicated, persistentVolumeClaim: {claimName: pgbench}}]
`

// Postgres has its defaults, so each commit is synced. A turn is longer than the interval of copies.
const (
	pgbenchFill = `initdb --no-locale; pg_ctl start -l $PGDATA/log; pgbench -iq -s 10; pg_ctl stop`
	pgbenchTurn = `pg_ctl start -s -l $PGDATA/log; pgbench -n -c 4 -T 15 >/tmp/out; pg_ctl stop -s
awk '$1 == "tps" {print $3}' /tmp/out`
)

// synchrony returns the annotation of a claim that is asynchronous, or none for the default.
func synchrony(synchronous bool) string {
	if synchronous {
		return ""
	}
	return volume.SynchronousAnnotation + `: "false", `
}

// measurePgbench measures an asynchronous volume. The group journal has the default.
func measurePgbench(ctx context.Context, b *bench) ([]figure, error) {
	rate, err := b.pgbenchOn(ctx, false)
	rate.name, rate.budget = "pgbench/transactions", 0.5
	return []figure{rate}, err
}

// pgbenchOn runs pgbench in both places by turns. The copy catches up before each turn in the directory.
func (b *bench) pgbenchOn(ctx context.Context, synchronous bool) (rate figure, err error) {
	spec, err := image.Postgres("localhost/pgbench:1", "bin/pgbench", "bin/pg_ctl")
	if err != nil {
		return rate, err
	}
	err = b.inLab(ctx, lab.Options{Peers: 3}, func(l *lab.Lab) error {
		archive, manifest := l.Dir+"/pgbench.tar", l.Dir+"/pgbench.yaml"
		err := errors.Join(image.WriteFile(archive, spec), os.WriteFile(manifest, fmt.Appendf(nil, pgbenchPod, synchrony(synchronous)), 0o600))
		for _, line := range []string{
			"image load " + archive, "apply -f " + manifest, "wait --for=condition=Ready pod/pgbench --timeout=3m",
		} {
			if err == nil {
				_, err = l.Run(ctx, "h1", strings.Fields("rookery "+line)...)
			}
		}
		in := func(place, script string) (string, error) {
			return l.Run(ctx, "h1", "rookery", "exec", "pgbench", "--", "env", "PGDATA=/"+place+"/db", "sh", "-ec", script)
		}
		places, rates := []string{"plain", "replicated"}, map[string][]float64{}
		for _, place := range places {
			if err == nil {
				_, err = in(place, pgbenchFill)
			}
		}
		if err != nil {
			return err
		}
		for range 5 {
			_, err := awaitCopy(ctx, l)
			if err := errors.Join(err, awaitInSync(ctx, l, synchronous)); err != nil {
				return err
			}
			for _, place := range places {
				out, err := in(place, pgbenchTurn)
				rate, unread := strconv.ParseFloat(strings.TrimSpace(out), 64)
				if err := errors.Join(err, unread); err != nil {
					return err
				}
				rates[place] = append(rates[place], rate)
			}
		}
		b.say(fmt.Sprintf("transactions a second: %.0f, in a directory %.0f", rates["replicated"], rates["plain"]))
		ours, plain := median(rates["replicated"]), median(rates["plain"])
		rate = figure{value: ours / plain, unit: "x", atLeast: true,
			yardstick: fmt.Sprintf("%.0f/s, a directory %.0f/s", ours, plain)}
		return nil
	})
	return rate, err
}
