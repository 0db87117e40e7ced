package compose

import (
	"cmp"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/rundigitalplatform/rookery/test/lab/labtest"
)

const habitsFile = `
x-sleeper: &sleeper {image: "localhost/busybox:1", command: [sleep, infinity], stop_grace_period: 0s, restart: always}
services:
  app: {<<: *sleeper, volumes: ["./data:/data", "./data/inbox:/inbox", "./app.conf:/etc/app.conf"]}
  db: {<<: *sleeper, volumes: ["DIR/../db:/db"]}
`

// habits are what users do in a project's directory, with what that prints under Docker. c is Compose, and app and db
// run a line in a service.
var habits = []struct{ do, want string }{
	{`c up -d --folders=live; app 'cat /data/first /etc/app.conf'; db 'cat /db/rows'`, "first open 1"},
	{`app 'echo photo >/data/upload'; db 'echo 2 >>/db/rows'; cat data/upload ../db/rows`, "photo 1 2"},
	{`echo scan >data/inbox/a; ln data/inbox/a data/b; app 'cat /inbox/a; stat -c %h /data/b'`, "scan 2"},
	{`sed -i s/open/closed/ app.conf; app 'cat /etc/app.conf; echo user >>/etc/app.conf'; cat app.conf`, "closed closed user"},
	{`tar cf backup.tar data; app 'rm /data/upload; echo late >/data/late'; tar xOf backup.tar data/upload`, "photo"},
	{`c down; mountpoint -q data && echo mounted; ls -A data; cat ../db/rows; stat -c %h data/b`, "b first inbox late 1 2 2"},
	{`rm -r data; tar xf backup.tar; echo more >>app.conf; c up -d; app 'ls /data; cat /etc/app.conf'`, "b first inbox upload closed user more"},
	{`db 'echo 3 >>/db/rows'; c down -v; cat ../db/rows; ls -A . ..`, "1 2 3 .: app.conf backup.tar compose.yaml data ..: db NAME"},
}

// practise runs the habits, and calls between after each but the last.
func practise(t *testing.T, name string, between func(p *project)) {
	p := newProject(t, name, map[string]string{
		"data/first": "first\n", "app.conf": "open\n", "../db/rows": "1\n",
	})
	p.write("compose.yaml", strings.Replace(habitsFile, "DIR", p.dir, 1))
	const prelude = `set -e; cd "$0"; c() { out=$(rookery compose "$@" 2>&1) || { echo "$out"; false; }; }
app() { rookery compose exec -T app sh -ec "$1"; }; db() { rookery compose exec -T db sh -ec "$1"; }; `
	for i, habit := range habits {
		got := strings.Join(strings.Fields(cluster.Must(t, p.host, "sh", "-c", prelude+habit.do, p.dir)), " ")
		if want := strings.ReplaceAll(habit.want, "NAME", name); got != want {
			t.Fatalf("%s\ngot  %s\nwant %s", habit.do, got, want)
		}
		if i < len(habits)-1 {
			between(p)
		}
	}
}

func TestFolderHabits(t *testing.T) {
	t.Parallel()
	practise(t, "habits", func(p *project) {
		if p.must("ps", "-q") != "" {
			onePeer(p)
		}
	})
}

// ROOKERY_SEED repeats a run.
func TestFolderHabitsWithFaults(t *testing.T) {
	labtest.Soak(t)
	seed, err := strconv.ParseUint(cmp.Or(os.Getenv("ROOKERY_SEED"), fmt.Sprint(rand.Uint32())), 10, 64)
	if err != nil {
		t.Fatal(err)
	}
	random := rand.New(rand.NewPCG(seed, 0))
	practise(t, "habits-faults", func(p *project) {
		up := p.must("ps", "-q") != ""
		settle := func() {
			since := time.Now()
			labtest.Eventually(t, labtest.Patience, func() error {
				volumes, err := cluster.Volumes(t.Context(), "h1", p.name)
				for _, v := range volumes {
					err = errors.Join(err, v.Copied(since))
				}
				if err == nil && up {
					_, err = cluster.Run(t.Context(), "h1", "sh", "-ec",
						`cd "$0"; cat data/first ../db/rows; for s in app db; do test -z "$(rookery compose exec -T $s true 2>&1)"; done`, p.dir)
				}
				return err
			})
		}
		settle()
		host, crash, away := "h1", random.IntN(3) > 0, time.Duration(random.IntN(2))*25*time.Second
		if up && random.IntN(2) == 0 {
			host = onePeer(p)
		}
		t.Logf("seed %d: %s is away for %v, crashed: %v", seed, host, away, crash)
		if crash {
			err = cluster.Crash(t.Context(), host)
		} else {
			err = cluster.Kill(t.Context(), host)
		}
		time.Sleep(away)
		if err := errors.Join(err, cluster.Start(t.Context(), host, cluster.Flags...)); err != nil {
			t.Fatal(err)
		}
		cluster.AllReady(t, labtest.Patience)
		settle()
	})
}
