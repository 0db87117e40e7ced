package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/rundigitalplatform/rookery/internal/host/blockstat"
	"github.com/rundigitalplatform/rookery/internal/testing/poll"
	"github.com/rundigitalplatform/rookery/test/image"
	"github.com/rundigitalplatform/rookery/test/lab"
	"github.com/rundigitalplatform/rookery/test/lab/labtest"
)

const (
	// wearVariable is a regexp that selects cases of the group wear, and wearForVariable how long each is measured.
	wearVariable, wearForVariable = "BENCH_WEAR", "BENCH_WEAR_FOR"
	// writeback is the time in which the kernel has written what came before a measurement.
	writeback = 40 * time.Second
)

// These write once a second, to the working directory.
const (
	logWriter    = `while sleep 1; do echo "$(date) GET /index.html 200 and the rest of an ordinary line" >>log; done`
	sqliteWriter = `(echo "pragma journal_mode=wal; pragma synchronous=normal; create table t(at, v); create index i on t(at);"
while sleep 1; do echo "insert into t values(datetime(), hex(randomblob(50)));"; done) | /usr/bin/sqlite3 -bail db`
)

// wearCase is what runs on one peer. Each pod has volumes of its own.
type wearCase struct {
	name       string
	writer     string
	busy, idle int     // pods
	files      int     // that a writer makes first
	grouped    bool    // each pod has a second volume, which is idle
	limited    bool    // the claims' sizes hold
	mirrored   bool    // the volumes are synchronous
	budget     float64 // GB a day on any peer
}

func wearCases() []wearCase {
	syncingWriter := strings.Replace(sqliteWriter, "synchronous=normal", "synchronous=full", 1) // syncs each commit
	return []wearCase{
		{name: "log", writer: logWriter, busy: 1, budget: 1.6},
		{name: "log-beside-idle", writer: logWriter, busy: 1, idle: 4, budget: 1.6},
		{name: "log-in-group", writer: logWriter, busy: 1, grouped: true, budget: 1.6},
		{name: "log-among-files", writer: logWriter, busy: 1, files: 20000, budget: 5},
		{name: "log-limited", writer: logWriter, busy: 1, limited: true},
		{name: "sqlite", writer: sqliteWriter, busy: 1, budget: 3},
		{name: "sqlite-five", writer: sqliteWriter, busy: 5, budget: 15},
		{name: "sqlite-full", writer: syncingWriter, busy: 1},
		{name: "synchronous-log", writer: logWriter, busy: 1, mirrored: true, budget: 0.6},
		{name: "synchronous-sqlite", writer: sqliteWriter, busy: 1, mirrored: true},
		{name: "synchronous-sqlite-full", writer: syncingWriter, busy: 1, mirrored: true},
	}
}

// measureWear counts the sectors that reach the disks of two peers: h1 has the primaries, and h2 all copies. The same
// writers run on the ext4 of h3, which has no volume.
func measureWear(ctx context.Context, b *bench) (all []figure, _ error) {
	wanted, err := regexp.Compile(os.Getenv(wearVariable))
	if err != nil {
		return nil, fmt.Errorf("%s: %w", wearVariable, err)
	}
	length, err := time.ParseDuration(cmp.Or(os.Getenv(wearForVariable), "5m"))
	if err != nil || length <= 0 {
		return nil, fmt.Errorf("%s is no length of time: write it as 90s or 5m", wearForVariable)
	}
	cases := slices.DeleteFunc(wearCases(), func(c wearCase) bool { return !wanted.MatchString(c.name) })
	if len(cases) == 0 {
		return nil, fmt.Errorf("%s matches no case: try log or sqlite", wearVariable)
	}
	for _, c := range cases {
		err := b.inLab(ctx, lab.Options{Peers: 3, Fragile: true, Tied: true}, func(l *lab.Lab) error {
			if err := b.startWriters(ctx, l, c); err != nil {
				return err
			}
			daily, err := b.dailyWrites(ctx, l, length)
			if err != nil {
				return err
			}
			yardstick := fmt.Sprintf("primary %.2f, copy %.2f, ext4 %.2f", daily[0], daily[1], daily[2])
			b.say(c.name + ": " + yardstick)
			all = append(all, figure{name: "wear/" + c.name, value: max(daily[0], daily[1]), unit: "GB/day",
				yardstick: yardstick, budget: c.budget})
			return b.awaitWriters(ctx, l) // else a writer or a copy that has stopped would pass for thrift
		})
		if err != nil {
			return nil, fmt.Errorf("%s: %w", c.name, err)
		}
	}
	return all, nil
}

const (
	wearClaim = `---
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: %s, annotations: {%s}}
spec: {storageClassName: replicated, accessModes: [ReadWriteOnce], resources: {requests: {storage: 200Mi}}}
`
	wearPod = `---
apiVersion: v1
kind: Pod
metadata: {name: %s}
spec:
  nodeSelector: {kubernetes.io/hostname: %s}
  tolerations: [{key: node.kubernetes.io/unschedulable, operator: Exists}]
  restartPolicy: Never
  containers:
  - name: c
    image: localhost/wear:1
    workingDir: /data
    command: [sh, -ec, %q]
    volumeMounts: [{name: data, mountPath: /data}, {name: second, mountPath: /second}]
  volumes: [{name: data, %s}, {name: second, %s}]
`
)

func (c wearCase) manifest() (text string) {
	const directory = "emptyDir: {}"
	claim := func(name string) string {
		annotation := "rookery.io/size-limit: none"
		if c.limited {
			annotation = ""
		}
		text += fmt.Sprintf(wearClaim, name, synchrony(c.mirrored)+annotation)
		return "persistentVolumeClaim: {claimName: " + name + "}"
	}
	for i := range c.busy + c.idle {
		name, script := fmt.Sprint("pod", i), "date >began; exec sleep 1000000"
		if i < c.busy {
			script = fmt.Sprintf("mkdir many; for i in `seq %d`; do printf %%4000s >many/$i; done; %s", c.files, c.writer)
			text += fmt.Sprintf(wearPod, name+"-ext4", "h3", script, directory, directory)
		}
		data, second := claim(name), directory
		if c.grouped {
			second = claim(name + "-second")
		}
		text += fmt.Sprintf(wearPod, name, "h1", script, data, second)
	}
	return text
}

// startWriters returns when the disks get nothing but what the writers cause.
func (b *bench) startWriters(ctx context.Context, l *lab.Lab, c wearCase) error {
	for _, host := range []string{"h1", "h2", "h3"} { // as a user's disk has them
		remount := exec.CommandContext(ctx, "mount", "-o", "remount,barrier", filepath.Join(l.Dir, host, "rookery"))
		if out, err := remount.CombinedOutput(); err != nil {
			return fmt.Errorf("turn on barriers on %s: %w: %s", host, err, out)
		}
	}
	spec, err := image.Busybox("localhost/wear:1")
	if strings.Contains(c.writer, "sqlite3") {
		sqlite, err := image.SQLite()
		if err != nil {
			return err
		}
		spec.Files = append(spec.Files, sqlite...)
	}
	archive, manifest := l.Dir+"/wear.tar", l.Dir+"/wear.yaml"
	err = errors.Join(err, image.WriteFile(archive, spec), os.WriteFile(manifest, []byte(c.manifest()), 0o600))
	for _, line := range []string{"image load " + archive, "cordon h3", "apply -f " + manifest} {
		if err == nil {
			_, err = l.Run(ctx, "h1", strings.Fields("rookery "+line)...)
		}
	}
	if err == nil {
		err = errors.Join(b.awaitWriters(ctx, l), awaitInSync(ctx, l, c.mirrored))
	}
	if err != nil {
		return err
	}
	return b.settle(ctx, writeback+time.Duration(c.files)*2*time.Millisecond)
}

// awaitWriters returns when all pods run, and h2 has what they have written so far.
func (b *bench) awaitWriters(ctx context.Context, l *lab.Lab) error {
	if _, err := l.Run(ctx, "h1", strings.Fields("rookery wait --for=condition=Ready pod --all --timeout=3m")...); err != nil {
		return err
	}
	written := time.Now()
	return poll.Retry(ctx, 3*time.Minute, 2*time.Second, func() error {
		var volumes []labtest.Volume
		err := l.JSON(ctx, &volumes, "h1", "rookery", "volumes", "--json")
		for _, v := range volumes {
			if err = errors.Join(err, v.Copied(written)); err == nil && v.Copies[0].Peer != "h2" {
				err = fmt.Errorf("a copy is on %s, not on h2", v.Copies[0].Peer)
			}
		}
		return err
	})
}

// dailyWrites watches the disks of h1 to h3, and returns GB a day.
func (b *bench) dailyWrites(ctx context.Context, l *lab.Lab, length time.Duration) (daily [3]float64, _ error) {
	before, unread := disksWritten(l)
	if err := errors.Join(unread, b.settle(ctx, length)); err != nil {
		return daily, err
	}
	after, err := disksWritten(l)
	for i := range daily {
		daily[i] = float64(after[i]-before[i]) / 1e9 * 24 / length.Hours()
	}
	return daily, err
}

func disksWritten(l *lab.Lab) (bytes [3]int64, err error) {
	for i := range bytes {
		bytes[i], err = blockstat.WrittenBelow(filepath.Join(l.Dir, fmt.Sprint("h", i+1), "rookery"))
		if err != nil {
			return bytes, err
		}
	}
	return bytes, nil
}
