package compose

import (
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rundigitalplatform/rookery/test/lab/labtest"
)

// The service appends each line to a directory's file and to a single file, and then acknowledges it in a named volume.
const ledgerFile = `
volumes: {acks: {}}
services:
  app:
    image: localhost/busybox:1
    restart: always
    stop_grace_period: 0s
    volumes: ["./data:/data", "./db:/db", "./app.conf:/app.conf", "acks:/acks"]
    command: [sh, -ec, 'while read n </proc/sys/kernel/random/uuid; do for f in /data/log /db /acks/log; do echo $$n >>$$f; done; sleep 0.2; done']
`

// app does not use Compose, which would first synchronise the single files.
const ledgerPrelude = `app() { rookery -n walk exec deployment/app -- sh -ec "$1"; }
fails() { if out=$("$@" 2>&1); then echo "$* has succeeded: $out"; false; fi; }
refused() { fails $COMPOSE "$@"; grep -q 'live data' <<<"$out" || { echo "$out"; false; }; }
ready() { test -s data/log; app 'test -s /acks/log'; }`

// folderWalk is a project that is up between its steps, with its folders at the routine's host and directory.
type folderWalk struct {
	routine
	random *rand.Rand
	top    string
	places int
	conf   string
	acked  []string
}

// TestFolderWalk does what people do to folders, in a seeded order. No acknowledged write may go.
func TestFolderWalk(t *testing.T) {
	seed, rounds := seedOf(t, 1), 1
	if !testing.Short() {
		seed, rounds = seedOf(t, rand.Uint32()), 4
	}
	top := t.TempDir() // before the project, so that it outlasts that
	p := newProject(t, "walk", map[string]string{
		"compose.yaml": ledgerFile, "data/log": "", "db": strings.Repeat("#", 2<<20) + "\n", "app.conf": "first",
	})
	w := &folderWalk{routine: routine{p, "rookery compose", ledgerPrelude, nil}, random: rand.New(rand.NewPCG(seed, 0)), top: top, conf: "first"}
	steps := []struct {
		name string
		take func()
	}{
		{"edit", w.edit}, {"chown", w.chown}, {"move", w.move}, {"stale copy", w.staleCopy}, {"namesake", w.namesake},
		{"laptop", w.laptop}, {"import", w.moveEdited}, {"reboot", w.reboot},
	}
	w.step(w.routine, "c up -d")
	w.check()
	for range rounds {
		for _, i := range w.random.Perm(len(steps)) {
			t.Logf("%s seed %d: %s, at %s:%s", time.Now().Format(time.TimeOnly), seed, steps[i].name, w.host, w.dir)
			steps[i].take()
			w.check()
		}
	}
	w.step(w.routine, "c down")
	defer labtest.NoRetry(t)
	w.hasAll("the released data/log", w.step(w.routine, "cat data/log"))
	w.hasAll("the released db", w.step(w.routine, "sed 1d db"))
}

func (w *folderWalk) step(at routine, format string, args ...any) string {
	w.t.Helper()
	out, err := at.do(fmt.Sprintf(format, args...))
	if err != nil {
		w.t.Fatal(err)
	}
	return out
}

func (w *folderWalk) soon(at routine, format string, args ...any) (out string) {
	w.t.Helper()
	labtest.Eventually(w.t, labtest.Patience, func() (err error) { out, err = at.do(fmt.Sprintf(format, args...)); return err })
	return out
}

func (w *folderWalk) hasAll(where, text string) {
	w.t.Helper()
	if i := slices.IndexFunc(w.acked, func(n string) bool { return !strings.Contains(text, n) }); i >= 0 {
		labtest.Lost(w.t, "%s lacks write %d of %d", where, i+1, len(w.acked))
		w.t.FailNow()
	}
}

// check looks for all acknowledged writes in the service, and in the folders.
func (w *folderWalk) check() {
	w.t.Helper()
	defer labtest.NoRetry(w.t)
	files := strings.Split(w.soon(w.routine, `app 'grep . /acks/log; echo ==; cat /data/log; echo ==; sed 1d /db'`), "==")
	w.hasAll("the named volume", files[0])
	w.acked = strings.Fields(files[0])
	w.hasAll("the service's directory", files[1])
	w.hasAll("the service's single file", files[2])
	w.hasAll("the folder", w.soon(w.routine, "cat data/log"))
	w.soon(w.routine, `grep -q %s db; app 'grep -x %s /app.conf'`, w.acked[len(w.acked)-1], w.conf)
}

// copyTo copies the project as scp does, without times and owners, to a host; "": to another peer.
func (w *folderWalk) copyTo(host string) routine {
	if host == "" {
		host = slices.DeleteFunc([]string{"h1", "h2", "h3"}, func(h string) bool { return h == w.host })[w.random.IntN(2)]
	}
	w.places++
	there := w.routine
	there.project = &project{t: w.t, name: w.name, dir: filepath.Join(w.top, fmt.Sprint(w.places), w.name), host: host}
	w.step(w.routine, "mkdir -p %s; cp -r compose.yaml data db app.conf %[1]s", there.dir)
	return there
}

// arrive tidies the former place, which by then has to say that it is not live.
func (w *folderWalk) arrive(there routine) {
	w.soon(w.routine, `test -z "$(ls | grep -x -e data -e db -e app.conf)"; ls db.rookery-outdated-*`)
	w.step(w.routine, `rm -rf "$PWD"`)
	*w.project = *there.project
}

func (w *folderWalk) edit() {
	w.conf = fmt.Sprint("edit", w.random.Uint32())
	w.step(w.routine, "sed -i 's/.*/%s/' app.conf; echo %[1]s >>db; touch data/%[1]s; app 'grep -x %[1]s /db; rm /data/%[1]s'", w.conf)
}

func (w *folderWalk) chown() {
	owner := 1000 + w.random.IntN(1000)
	w.step(w.routine, "chown -R %d .; chmod -R o-r .", owner)
	w.soon(w.routine, `test "$(app 'stat -c %%u /db /app.conf /data/log' | uniq)" = %d`, owner)
}

func (w *folderWalk) move() {
	w.step(w.routine, "c down")
	there := w.copyTo([]string{"", "", w.host}[w.random.IntN(3)])
	w.step(there, "c up -d; fails ls *.rookery-kept-*")
	w.arrive(there)
}

func (w *folderWalk) moveEdited() {
	w.step(w.routine, "c down")
	there, old := w.copyTo(""), w.conf
	w.conf = fmt.Sprint("import", w.places)
	w.step(w.routine, "touch data/late")
	w.step(there, `echo %s | tee app.conf data/%[1]s; refused up -d; c up -d --folders=import
app 'cat /data/%[1]s'; grep -x %s app.conf.rookery-kept-*; test -s data.rookery-kept-*/log; rm -r *.rookery-kept-*`, w.conf, old)
	w.soon(w.routine, "ls data.rookery-kept-*/late")
	w.arrive(there)
}

func (w *folderWalk) staleCopy() {
	there := w.copyTo("")
	w.step(there, `echo mine >data/mine; refused up -d; refused restart; fails c up -d --folders=import; c up -d --folders=live
cat data.rookery-kept-*/mine; rm -r *.rookery-kept-*`)
	w.arrive(there)
}

func (w *folderWalk) namesake() {
	w.step(w.copyTo(""), `rm -r data db app.conf; sed -i s/0.2/1/ compose.yaml; refused up -d
echo 'services: {other: {image: localhost/busybox:1}}' >compose.yaml; fails c up -d; rm -rf "$PWD"`)
}

func (w *folderWalk) laptop() {
	w.step(w.copyTo("client"), `rm -r data db; c up -d; echo other >app.conf; refused restart; refused up -d; c up -d --folders=remote`)
}

// reboot has a mirror made while the machine runs and its daemon does not.
func (w *folderWalk) reboot() {
	mirror, ctx := filepath.Join(w.top, "mirror"), w.t.Context()
	w.step(w.routine, "rsync -a --delete ./ %s", mirror)
	if err := cluster.Poweroff(ctx, w.host); err != nil {
		w.t.Fatal(err)
	}
	defer func() {
		if err := cluster.Start(ctx, w.host); err != nil {
			w.t.Fatal(err)
		}
		cluster.AllReady(w.t, labtest.Patience)
	}()
	mistake := "--bundle=/missing"
	if cluster.Boots(w.host) { // with systemd, the daemon need not even begin
		mistake = "--unknown"
	}
	if err := cluster.Start(ctx, w.host, mistake); err != nil {
		w.t.Fatal(err)
	}
	labtest.Eventually(w.t, labtest.Patience, func() error {
		daemons, err := cluster.Daemons()
		if _, runs := daemons[w.host]; runs {
			return fmt.Errorf("the daemon runs with %s", mistake)
		}
		return err
	})
	w.hasAll("the mirror", w.step(w.routine, `quietly rsync -a --delete ./ %s || :; cat %[1]s/data/log || :`, mirror))
	w.step(w.routine, "fails rsync -a --delete data/ %s/data; fails tar cf ../data.tar data; fails cat db; cat app.conf", mirror)
}
