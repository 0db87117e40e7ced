package faults

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/test/image"
	"github.com/rundigitalplatform/rookery/test/lab/labtest"
	"github.com/rundigitalplatform/rookery/volume"
)

// database is Postgres as a user would run it: with all that its own defaults say, and checksums.
const database = `
apiVersion: v1
kind: Service
metadata: {name: postgres, namespace: hello}
spec:
  selector: {app: postgres}
  ports: [{port: 5432}]
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: postgres, namespace: hello}
spec:
  serviceName: postgres
  selector: {matchLabels: {app: postgres}}
  template:
    metadata: {labels: {app: postgres}}
    spec:
      securityContext: {runAsUser: 999, runAsGroup: 999}
      containers:
      - name: postgres
        image: localhost/postgres:1
        imagePullPolicy: Never
        command:
        - sh
        - -ec
        - |
          if [ ! -e /data/db ]; then
            rm -rf /data/new
            initdb --data-checksums --username=postgres --auth=trust --encoding=UTF8 --no-locale -D /data/new
            echo 'host all all all trust' >>/data/new/pg_hba.conf
            mv /data/new /data/db
          fi
          exec postgres -D /data/db -c listen_addresses='*'
        readinessProbe: {tcpSocket: {port: 5432}, periodSeconds: 1}
        volumeMounts: [{name: data, mountPath: /data}]
  volumeClaimTemplates:
  - metadata: {name: data}
    spec: {storageClassName: replicated, accessModes: [ReadWriteOnce], resources: {requests: {storage: 400Mi}}}
`

// postgres makes an image of this machine's package.
func postgres(t *testing.T, file string) {
	t.Helper()
	spec, err := image.Postgres("localhost/postgres:1")
	if err == nil {
		err = image.WriteFile(file, spec)
	}
	if err != nil {
		t.Fatal(err)
	}
}

// transaction is one that the database has acknowledged.
type transaction struct {
	number int
	at     time.Time
}

// teller inserts rows, one at a time, and goes on by itself when the database is away for a moment.
type teller struct {
	command []string // psql
	host    string   // where it runs

	mu   sync.Mutex
	done []transaction
	last error // why it has no connection
}

func (w *teller) run(ctx context.Context) {
	for number := 1; ctx.Err() == nil; {
		err := w.session(ctx, &number)
		w.mu.Lock()
		w.last = err
		w.mu.Unlock()
		time.Sleep(50 * time.Millisecond)
	}
}

// session inserts rows over one connection until that fails. A number is never used again: whether its row is there may not be known.
func (w *teller) session(ctx context.Context, number *int) error {
	cmd, err := shared.Command(context.Background(), w.host, w.command...) // it ends with its input
	if err != nil {
		return err
	}
	in, err := cmd.StdinPipe()
	if err != nil {
		return err
	}
	defer in.Close()
	out, err := cmd.StdoutPipe()
	if err != nil {
		return err
	}
	var said strings.Builder
	cmd.Stderr = &said
	if err := cmd.Start(); err != nil {
		return err
	}
	for answers := bufio.NewScanner(out); ctx.Err() == nil; time.Sleep(10 * time.Millisecond) {
		if _, err = fmt.Fprintf(in, "INSERT INTO ledger VALUES (%d) RETURNING number;\n", *number); err != nil {
			break
		}
		sent := *number
		*number++
		if !answers.Scan() {
			err = io.ErrUnexpectedEOF
			break
		}
		if answers.Text() != strconv.Itoa(sent) {
			err = fmt.Errorf("%d was answered with %q", sent, answers.Text())
			break
		}
		w.mu.Lock()
		w.done = append(w.done, transaction{sent, time.Now()})
		w.mu.Unlock()
	}
	in.Close()
	return errors.Join(err, cmd.Wait(), errors.New(said.String()))
}

// since are the transactions that were acknowledged after a time, and why there are no more.
func (w *teller) since(at time.Time) ([]transaction, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	n := len(w.done)
	for n > 0 && w.done[n-1].at.After(at) {
		n--
	}
	return w.done[n:len(w.done):len(w.done)], w.last
}

// gap is the longest time without an answer that began after a time.
func (w *teller) gap(from time.Time) (longest time.Duration) {
	done, _ := w.since(from)
	for _, d := range done {
		longest, from = max(longest, d.at.Sub(from)), d.at
	}
	return longest
}

// within logs the longest time without an answer, and wants it to be no longer than that.
func within(t *testing.T, most, away time.Duration, what string) {
	t.Helper()
	t.Logf("%s, after %.1f s", what, away.Seconds())
	if away > most {
		t.Errorf("%.1f s without an answer, want %s at most", away.Seconds(), most)
	}
}

// A database goes on elsewhere when its machine is cut off, and when it is moved as planned, with all its
// transactions.
func TestDatabaseSurvivesItsMachine(t *testing.T) {
	shared.Begin(t)
	dir := t.TempDir()
	archive, manifest := filepath.Join(dir, "postgres.tar"), filepath.Join(dir, "postgres.yaml")
	postgres(t, archive)
	if err := os.WriteFile(manifest, []byte(database), 0o644); err != nil {
		t.Fatal(err)
	}
	stays := shared.Leader(t) // it is lost in other tests; here the time is to be that of a database
	shared.Sh(t, stays, "rookery image load "+archive)
	shared.Sh(t, stays, "rookery cordon "+stays)
	shared.Sh(t, stays, "rookery apply -f "+manifest)
	service, err := shared.On(t, stays).CoreV1().Services("hello").Get(t.Context(), "postgres", metav1.GetOptions{})
	if err != nil {
		t.Fatal(err)
	}
	// The host may have booted another system, with its own version of the clients.
	programs := strings.TrimSpace(shared.Must(t, stays, "sh", "-c", "dirname /usr/lib/postgresql/*/bin/psql | tail -n 1"))
	// psql gives up after 2 s without a packet. Without keepalives it would wait for ever if the cut came between the
	// TCP acknowledgement of a statement and its result.
	psql := []string{filepath.Join(programs, "psql"), "--no-psqlrc", "--quiet", "--tuples-only", "--no-align", "--set=ON_ERROR_STOP=1",
		"user=postgres connect_timeout=2 tcp_user_timeout=2000 keepalives_idle=1 keepalives_interval=1 host=" + service.Spec.ClusterIP}
	query := func(sql string) (out string) {
		t.Helper()
		eventually(t, patience, func() (err error) {
			out, err = shared.Run(t.Context(), stays, append(psql, "--command="+sql)...)
			return err
		})
		return strings.TrimSpace(out)
	}
	query("CREATE EXTENSION IF NOT EXISTS amcheck; CREATE TABLE IF NOT EXISTS ledger (number int PRIMARY KEY)")
	shared.Sh(t, stays, "rookery uncordon "+stays)
	// home is the peer with the data.
	home := func() string {
		t.Helper()
		list, err := shared.On(t, stays).CoreV1().PersistentVolumes().List(t.Context(), metav1.ListOptions{})
		if err != nil || len(list.Items) != 1 {
			t.Fatalf("there are %d volumes: %v", len(list.Items), err)
		}
		return volume.Home(&list.Items[0])
	}

	ctx, stop := context.WithCancel(t.Context())
	client := &teller{command: psql, host: stays}
	var running sync.WaitGroup
	running.Go(func() { client.run(ctx) })
	defer running.Wait()
	defer stop()
	began := time.Now()
	// answers waits for some transactions after a time.
	answers := func(after time.Time) {
		t.Helper()
		eventually(t, patience, func() error {
			if done, err := client.since(after); len(done) < 20 {
				return fmt.Errorf("%d transactions: %w", len(done), err)
			}
			return nil
		})
	}
	// whole wants all rows that were acknowledged between two times, and a database without a wrong page.
	whole := func(after, before time.Time) (missing int) {
		t.Helper()
		defer labtest.NoRetry(t)
		rows := map[string]bool{}
		for _, row := range strings.Fields(query("SELECT number FROM ledger")) {
			rows[row] = true
		}
		done, _ := client.since(after)
		for _, d := range done {
			if rows[strconv.Itoa(d.number)] {
				continue
			}
			if missing++; d.at.Before(before) {
				labtest.Lost(t, "transaction %d of %s was acknowledged, and is not in the copy of %s", d.number, d.at, before)
				break
			}
		}
		shared.Must(t, stays, filepath.Join(programs, "pg_amcheck"), "--all", "--heapallindexed", "--host="+service.Spec.ClusterIP, "--username=postgres")
		return missing
	}
	answers(began)
	copied(t, stays, began.Add(time.Second))
	time.Sleep(2 * time.Second) // there is something to lose

	lost := home()
	cut := time.Now()
	if err := shared.Cut(t.Context(), lost); err != nil {
		t.Fatal(err)
	}
	again := cut.Add(5 * time.Second) // nobody else takes over as early as that
	answers(again)
	now := home()
	whole(began, again)
	within(t, 40*time.Second, client.gap(cut), fmt.Sprintf("%s is cut off: the database answers on %s", lost, now))
	events := shared.Sh(t, stays, "rookery -n hello get events --field-selector reason=MovedFromCopy -o jsonpath={.items[*].message}")
	if !strings.Contains(events, "with every write that was synced") {
		t.Errorf("the events say %q", events)
	}
	if err := shared.Heal(t.Context(), lost); err != nil {
		t.Fatal(err)
	}
	shared.AllReady(t, patience)

	drained := time.Now()
	shared.Sh(t, stays, "rookery drain "+now+" --ignore-daemonsets --delete-emptydir-data --force")
	answers(time.Now())
	next := home()
	stop()
	running.Wait()
	if missing := whole(again, time.Now()); missing > 0 {
		labtest.Lost(t, "a planned move from %s to %s lost %d transactions", now, next, missing)
	}
	if next == now {
		t.Errorf("the database has stayed on the drained %s", now)
	}
	within(t, 10*time.Second, client.gap(drained), fmt.Sprintf("%s is drained: the database answers on %s", now, next))
	shared.Sh(t, stays, "rookery uncordon "+now)
	shared.Sh(t, stays, "rookery delete -f "+manifest)
	noVolumes(t, stays)
}
