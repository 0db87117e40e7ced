package main

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"slices"
	"strconv"
	"strings"

	"github.com/rundigitalplatform/rookery/test/lab"
)

// journaledFolder makes $0/site/files a synchronous live folder whose volume is on this peer, beside $0/site/plain and the
// inputs of [journalJobs]. $1 is GOROOT.
const journaledFolder = `mkdir -p $0/site/{files,plain}; cd $0/site
cat >compose.yaml <<END
services:
  app:
    image: localhost/busybox:1
    command: sleep infinity
    volumes: [./files:/files]
END
rookery compose up -d; rookery volumes move ./files h1
until findmnt -no FSTYPE files | grep -q journal; do ((SECONDS < 120)); sleep 0.5; done
tar cf tree.tar -C "$1" src; head -c 400000000 /dev/urandom >big
(echo 'create table t(v);'; seq -f 'insert into t values(%g);' 500) >rows.sql`

// A journalJob is a script that is timed in the folder and in the plain directory. Its figure is the plain directory's time
// divided by the folder's.
type journalJob struct {
	name, untimed, timed string
	writes               bool
	budget, goal         float64
}

// journalJobs run in this order, and leave their directory empty.
func journalJobs() []journalJob {
	const read = "tar c src | wc -c"
	return []journalJob{
		{"unpack", "", "tar xf ../tree.tar", true, 0.06, 0.1},
		{"read", read, read, false, 0.5, 0.5},
		{"find", "", "for i in {1..5}; do find src | wc -l; done", false, 0.3, 0.4},
		{"delete", "", "rm -r src", true, 0.18, 0.25},
		{"write", "", "dd if=../big of=big bs=1M conv=fsync status=none", true, 0.28, 0.5},
		{"sqlite", "rm big", "sqlite3 -bail db <../rows.sql; rm db", true, 0.1, 0.2},
	}
}

// measureJournal measures the speed of a synchronous volume on three peers, relative to a plain directory on the same disk.
func measureJournal(ctx context.Context, b *bench) (all []figure, err error) {
	out, err := exec.CommandContext(ctx, "go", "env", "GOROOT").Output()
	if err != nil {
		return nil, fmt.Errorf("find Go's sources: %w", err)
	}
	err = b.inLab(ctx, lab.Options{Peers: 3}, func(l *lab.Lab) error {
		root := strings.TrimSpace(string(out))
		if _, err := l.Run(ctx, "h1", "bash", "-eo", "pipefail", "-c", journaledFolder, l.HostDir("h1"), root); err != nil {
			return err
		}
		if err := errors.Join(awaitInSync(ctx, l, true), awaitSnapshot(ctx, l)); err != nil {
			return err
		}
		took := map[[2]string][]float64{} // by job and place
		for _, place := range slices.Repeat([]string{"plain", "files"}, 3) {
			for _, job := range journalJobs() {
				seconds, err := job.run(ctx, l, place)
				if err == nil && job.writes && place == "files" {
					err = awaitSnapshot(ctx, l)
				}
				if err != nil {
					return fmt.Errorf("%s in %s: %w", job.name, place, err)
				}
				took[[2]string{job.name, place}] = append(took[[2]string{job.name, place}], seconds)
			}
		}
		for _, job := range journalJobs() {
			ours, plain := median(took[[2]string{job.name, "files"}]), median(took[[2]string{job.name, "plain"}])
			all = append(all, figure{name: "journal/" + job.name, value: plain / ours, unit: "x", budget: job.budget, atLeast: true,
				yardstick: fmt.Sprintf("%.2f s, a directory %.2f s; the goal is %g", ours, plain, job.goal)})
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	rate, err := b.pgbenchOn(ctx, true)
	rate.name, rate.budget, rate.yardstick = "journal/pgbench", 0.27, rate.yardstick+"; the goal is 0.45"
	return append(all, rate), err
}

// awaitSnapshot returns when the replica has the snapshot after a job, so that no transfer slows the next job down. The first
// answer may come from the journal, just before that snapshot is taken.
func awaitSnapshot(ctx context.Context, l *lab.Lab) error {
	_, first := awaitCopy(ctx, l)
	_, second := awaitCopy(ctx, l)
	return errors.Join(first, second, awaitInSync(ctx, l, true))
}

// run returns the seconds of the timed script. It begins when the disk has nothing else to write.
func (j journalJob) run(ctx context.Context, l *lab.Lab, place string) (float64, error) {
	script := fmt.Sprintf("cd $0/site/%s; sync\n{ :\n%s\n} >/dev/null; TIMEFORMAT=%%R; { time { %s; } >/dev/null; } 2>&1",
		place, j.untimed, j.timed)
	out, err := l.Run(ctx, "h1", "bash", "-eo", "pipefail", "-c", script, l.HostDir("h1"))
	if err != nil {
		return 0, err
	}
	return strconv.ParseFloat(strings.TrimSpace(out), 64)
}
