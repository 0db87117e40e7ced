package compose

import (
	"cmp"
	"context"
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

// A habit is what users do in a project's directory, with the words that this prints under Docker. c is Compose.
type habit struct{ do, want string }

// In these, app and db run a line in a service.
var habits = []habit{
	{`c up -d --folders=live; app 'cat /data/first /etc/app.conf'; db 'cat /db/rows'`, "first open 1"},
	{`app 'echo photo >/data/upload'; db 'echo 2 >>/db/rows'; cat data/upload ../db/rows`, "photo 1 2"},
	{`echo scan >data/inbox/a; ln data/inbox/a data/b; app 'cat /inbox/a; stat -c %h /data/b'`, "scan 2"},
	{`sed -i s/open/closed/ app.conf; app 'cat /etc/app.conf; echo user >>/etc/app.conf'; cat app.conf`, "closed closed user"},
	{`tar cf backup.tar data; app 'rm /data/upload; echo late >/data/late'; tar xOf backup.tar data/upload`, "photo"},
	{`c down; mountpoint -q data && echo mounted; ls -A data; cat ../db/rows; stat -c %h data/b`, "b first inbox late 1 2 2"},
	{`rm -r data; tar xf backup.tar; echo more >>app.conf; c up -d; app 'ls /data; cat /etc/app.conf'`, "b first inbox upload closed user more"},
	{`db 'echo 3 >>/db/rows'; c down -v; cat ../db/rows; ls -A . ..`, "1 2 3 .: app.conf backup.tar compose.yaml data ..: db NAME"},
}

// A routine is the habits of one project. Each runs in a new Bash on h1.
type routine struct {
	*project
	compose string // the command
	prelude string // functions; ready succeeds if the services and their folders answer
	habits  []habit
}

// sleepers is the routine of habitsFile.
func sleepers(t *testing.T, name string) routine {
	p := newProject(t, name, map[string]string{
		"data/first": "first\n", "app.conf": "open\n", "../db/rows": "1\n",
	})
	p.write("compose.yaml", strings.Replace(habitsFile, "DIR", p.dir, 1))
	const prelude = `app() { $COMPOSE exec -T app sh -ec "$1"; }; db() { $COMPOSE exec -T db sh -ec "$1"; }
ready() { cat data/first ../db/rows; for s in app db; do test -z "$($s true 2>&1)"; done; }`
	return routine{p, "rookery compose", prelude, habits}
}

// do returns what a script has printed on both streams.
func (r routine) do(script string) (string, error) {
	const common = `set -eo pipefail; umask 022; cd "$0"; COMPOSE=$1
quietly() { out=$("$@" 2>&1) || { echo "$out"; false; }; }; c() { quietly $COMPOSE "$@"; }
`
	cmd, err := cluster.Command(r.t.Context(), r.host,
		"timeout", "10m", "bash", "-c", common+r.prelude+"\n"+script, r.dir, r.compose)
	if err != nil {
		return "", err
	}
	out, err := cmd.CombinedOutput()
	if err != nil {
		return "", fmt.Errorf("%s\n%w: %s", script, err, out)
	}
	return string(out), nil
}

func (r routine) isUp() bool { return r.must("ps", "-q") != "" }

// practise runs the habits, and calls between after each but the last.
func (r routine) practise(between func(routine)) {
	defer labtest.NoRetry(r.t)
	words := func(text string) string { return strings.Join(strings.Fields(text), " ") }
	for i, habit := range r.habits {
		r.t.Log(time.Now().Format(time.TimeOnly), strings.Split(habit.do, "\n")[0])
		out, err := r.do(habit.do)
		if err != nil {
			r.t.Fatal(err)
		}
		if got, want := words(out), words(strings.ReplaceAll(habit.want, "NAME", r.name)); got != want {
			r.t.Fatalf("%s\ngot  %s\nwant %s", habit.do, got, want)
		}
		if i < len(r.habits)-1 {
			between(r)
		}
	}
}

// settle waits until all that was written is replicated, and a project that is up answers.
func (r routine) settle(up bool) {
	since := time.Now()
	labtest.Eventually(r.t, labtest.Patience, func() error {
		volumes, err := cluster.Volumes(r.t.Context(), "h1", r.name)
		for _, v := range volumes {
			err = errors.Join(err, v.Copied(since))
		}
		if err == nil && up {
			_, err = r.do("ready")
		}
		return err
	})
}

// keepOn moves the services to a peer whenever they are on another.
func keepOn(peer string) func(routine) {
	return func(r routine) {
		if !r.isUp() || onePeer(r.project) == peer {
			return
		}
		claim := cluster.Must(r.t, r.host, "rookery", "-n", r.name, "get", "pvc", "-o", "jsonpath={.items[0].metadata.name}")
		cluster.Must(r.t, r.host, "rookery", "volumes", "move", r.name+"/"+claim, peer)
		r.settle(true)
		if on := onePeer(r.project); on != peer {
			r.t.Fatalf("the services are on %s after a move to %s", on, peer)
		}
	}
}

// seedOf is ROOKERY_SEED, if that is set.
func seedOf(t *testing.T, otherwise uint32) uint64 {
	seed, err := strconv.ParseUint(cmp.Or(os.Getenv("ROOKERY_SEED"), fmt.Sprint(otherwise)), 10, 64)
	if err != nil {
		t.Fatal(err)
	}
	return seed
}

// faults strikes the folders' machine or that of the services, for a moment or for longer than a failover takes. It
// waits for replication first, so nothing may be lost. ROOKERY_SEED repeats a run.
func faults(t *testing.T) func(routine) {
	seed := seedOf(t, rand.Uint32())
	random := rand.New(rand.NewPCG(seed, 0))
	kinds := []struct {
		name   string
		strike func(context.Context, string) error
	}{{"a power loss", cluster.Crash}, {"a reboot", cluster.Poweroff}, {"a killed daemon", cluster.Kill}}
	return func(r routine) {
		if random.IntN(3) == 0 { // or else no fault would strike both after the first failover
			keepOn("h1")(r)
		}
		up := r.isUp()
		r.settle(up)
		host, kind, away := "h1", kinds[random.IntN(len(kinds))], time.Duration(random.IntN(2))*25*time.Second
		if up && random.IntN(2) == 0 {
			host = onePeer(r.project)
		}
		t.Logf("seed %d: %s is away for %v after %s", seed, host, away, kind.name)
		err := kind.strike(t.Context(), host)
		time.Sleep(away)
		if err := errors.Join(err, cluster.Start(t.Context(), host)); err != nil {
			t.Fatal(err)
		}
		cluster.AllReady(t, labtest.Patience)
		r.settle(up)
	}
}

func TestFolderHabits(t *testing.T) {
	t.Parallel()
	sleepers(t, "habits").practise(func(r routine) {
		if r.isUp() {
			onePeer(r.project)
		}
	})
}

// A database is never a copy, a single file goes along with its directory, and a service's link leads to no other part.
func TestFilesAndPartsStayWhatTheyAre(t *testing.T) {
	t.Parallel()
	r := sleepers(t, "parts")
	r.write("q.db", "SQLite format 3\x00\n")
	r.write("compose.override.yaml", `services: {app: {volumes: ["./q.db:/q.db"]}}`)
	r.habits = []habit{
		{`c up -d; rookery operations | grep 'Attach the folder of parts/' >/dev/null
exec 3>>q.db; app 'echo a >>/q.db'; echo b >&3; app 'echo c >>/q.db; sed 1d /q.db'`, "a b c"},
		{`app 'echo one >/etc/app.conf'; mv "$0" "$0.old"; mkdir "$0"; touch "$0/app.conf"; COMPOSE+=' -p parts'
app 'echo two >>/etc/app.conf'; cat app.conf; rm -r "$0"; mv "$0.old" "$0"`, "one two"},
		{`app 'rmdir /data/inbox; ln -s . /data/inbox'; quietly rookery -n parts rollout restart deployment/app
timeout 2m sh -c 'until rookery -n parts get events | grep -q "behind a symlink"; do sleep 0.5; done'
c stop; mv q.db q.old; sed 1d q.old`, "a b c"},
		{`rm data/inbox; mv "$0" "$0.old"; c -p parts down; cmp q.db q.old; mkdir "$0"; cp compose.yaml app.conf "$0"; cd "$0"
$COMPOSE up -d 2>&1 | grep -c 'data is missing' || :; c up -d --folders=live; app 'cat /data/first'`, "1 first"},
	}
	r.practise(func(routine) {})
}

// On its volume's peer a folder is a directory. A move waits for an open file while the services run, and
// leaves a shell nothing to write to.
func TestAMoveWaitsForAnOpenFile(t *testing.T) {
	t.Parallel()
	r := sleepers(t, "open")
	r.write("compose.yaml", writerFile)
	r.prelude += openFilePrelude
	r.habits = []habit{
		{`c up -d; quietly rookery volumes move ./data h1; bound; rookery volumes points ./data | grep -c snapshot/`, "1"},
		{`before=$(pod); exec 3>>data/first; held rookery volumes move ./data h2
{ rookery status 2>&1 || :; } | grep -o "bash ($$)" | uniq | wc -l; test "$(pod)" = "$before"; bound
cd data; echo last >&3; exec 3>&-; wait $!; mkdir lost 2>/dev/null || echo refused; cd "$PWD"; cat first`, "1 refused first last"},
	}
	r.practise(func(routine) {})
}

// The service of writerFile keeps a file open too.
const writerFile = `services:
  app: {image: "localhost/busybox:1", command: [sh, -c, "exec sleep infinity >>/data/log"], stop_grace_period: 0s,
    restart: always, volumes: ["./data:/data"]}`

// held starts a command, and returns when that has named this shell. bound waits for the folder's bind mount.
const openFilePrelude = `
held() { : >said; "$@" >said 2>&1 3>&- & until grep -q "bash ($$)" said; do kill -0 $! || { cat said; false; }; sleep 0.2 3>&-; done; }
bound() { until findmnt -no FSTYPE "$PWD/data" | tail -1 | grep -xE 'btrfs|fuse.rookery-journal' >/dev/null; do sleep 0.2; done; }
pod() { rookery -n "${0##*/}" get pods -o jsonpath='{.items[*].metadata.uid}{.items[*].metadata.deletionTimestamp}'; }`

// Each planned operation names a program with an open file, stops nothing meanwhile, and can be interrupted.
func TestOperationsWaitForAnOpenFile(t *testing.T) {
	labtest.Soak(t)
	r := sleepers(t, "waits")
	r.write("compose.yaml", writerFile)
	r.prelude += openFilePrelude + `
interrupted() { before=$(pod); exec 3<data/first; held "$@"; kill $!; wait $! || echo interrupted
  while rookery operations | grep -E 'running|cancelling' >/dev/null; do sleep 0.2; done; test "$(pod)" = "$before"; bound; cat <&3; }
point() { rookery volumes points ./data | grep -o 'snapshot/[^ ]*' | sort | sed -n 1p; }`
	const drain = "rookery drain h1 --ignore-daemonsets --delete-emptydir-data --force"
	r.habits = []habit{
		{`c up -d; quietly rookery volumes move ./data h1; bound
mkdir pool; truncate -s 8G disk; mkfs.ext4 -q disk; mount -o loop disk pool; quietly rookery pools add waits h1 "$PWD/pool"`, ""},
		{`interrupted rookery volumes move ./data h2`, "interrupted first"},
		{`interrupted rookery volumes move ./data --pool waits`, "interrupted first"},
		{`interrupted rookery volumes restore ./data --from $(point) --yes`, "interrupted first"},
		{`interrupted ` + drain + `; quietly rookery uncordon h1`, "interrupted first"},
		{`rm data/first; exec 3>data/new; held rookery volumes restore ./data --from $(point) --yes
exec 3>&-; wait $!; bound; cat data/first; test ! -e data/new`, "first"},
		{`exec 3>>data/first; held rookery volumes move ./data --pool waits; echo last >&3; exec 3>&-; wait $!; bound
cat data/first; quietly rookery volumes move ./data --pool default; quietly rookery pools remove waits h1 --yes; umount -l pool`, "first last"},
	}
	r.practise(func(r routine) { r.settle(false) })
}

func TestFolderHabitsWithFaults(t *testing.T) {
	labtest.Soak(t)
	sleepers(t, "habits-faults").practise(faults(t))
}

// What is emptied by mistake while a project is down can be had back, `up` does not undo that, and a folder's remains say what to do.
func TestMistakesWithFolders(t *testing.T) {
	labtest.Soak(t)
	r := sleepers(t, "mistakes")
	r.habits = []habit{
		{`c up -d --folders=live; app 'echo user >>/etc/app.conf'; c down; : >app.conf
$COMPOSE up -d 2>&1 | grep -c 'previous data is kept as snapshot/'; app 'cat /etc/app.conf'`, "1"},
		{`name=$(rookery -n mistakes get volumesnapshots -l '!rookery.io/recent-of' -o jsonpath='{.items[*].metadata.name}')
quietly rookery volumes restore "mistakes/${name%-before-up-*}" --from "snapshot/$name" --yes
until grep -q user app.conf; do sleep 1; done; cat app.conf`, "open user"},
		{`claim=$(rookery -n mistakes get pvc -o name | grep -o 'data-.*')
echo "{apiVersion: snapshot.storage.k8s.io/v1, kind: VolumeSnapshot, metadata: {name: good},
  spec: {source: {persistentVolumeClaimName: $claim}}}" | sed '1i ---' | quietly rookery -n mistakes apply -f -
quietly rookery -n mistakes wait volumesnapshot/good --for=jsonpath='{.status.readyToUse}'=true --timeout=2m
c down; rm data/first; echo bad >app.conf
for name in $(rookery -n mistakes get volumesnapshots -l '!rookery.io/recent-of' -o jsonpath='{.items[*].metadata.name}'); do
  claim=$(rookery -n mistakes get volumesnapshot $name -o jsonpath='{.spec.source.persistentVolumeClaimName}')
  quietly rookery volumes restore "mistakes/$claim" --from "snapshot/$name" --yes
done
c up -d; app 'cat /data/first /etc/app.conf'; cat app.conf.rookery-kept-*; ls data.rookery-kept-*`, "first open user bad inbox"},
		{`c down; mkdir left; touch left/ROOKERY-NOT-MOUNTED.txt; sed -i 's,./data/inbox,./left,' compose.yaml
$COMPOSE up -d 2>&1 | grep -c 'lacks its files' || :; mv left left.old; c up -d; c down -v`, "1"},
	}
	r.practise(func(routine) {})
}
