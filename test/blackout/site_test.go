// Package blackout tests the start of a whole site after a power cut, on real peers.
package blackout

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/rundigitalplatform/rookery/test/lab"
	"github.com/rundigitalplatform/rookery/test/lab/labtest"
)

// project has a database that takes seconds to get healthy and then writes, a migration, and two applications behind
// that. Each tells the test's journal what it does. The ID of the run makes a repeated report harmless.
const project = `
x-service: &service
  image: localhost/busybox:1
  restart: always
  stop_grace_period: 1s
  entrypoint:
  - sh
  - -c
  - |
    run=$$(cat /proc/sys/kernel/random/uuid)
    say() { until wget -qO /dev/null "http://10.77.0.100:8099/$$run/$$1"; do sleep 0.2; done; }
    eval "$$0"
services:
  db:
    <<: *service
    volumes: [data:/data]
    tmpfs: [/state]
    healthcheck: {test: test -e /state/up, interval: 500ms, start_period: 4m, start_interval: 500ms}
    command:
    - |
      touch /data/log; n=$$(wc -l </data/log); say db/$$n; sleep 4; say healthy; touch /state/up
      while n=$$((n+1)); echo $$n >>/data/log && sync /data/log; do say wrote/$$n; sleep 0.3; done
  migration:
    <<: *service
    restart: "no"
    depends_on: {db: {condition: service_healthy}}
    command: [say migration]
  beside: &application
    <<: *service
    depends_on: {migration: {condition: service_completed_successfully}}
    command: [say beside; exec sleep infinity]
  apart:
    <<: *application
    command: [say apart; exec sleep infinity]
volumes: {data: }
`

// journal is what the services have reported since the last power cut.
type journal struct {
	mu     sync.Mutex
	seen   map[string]bool // paths
	events []string        // in their order, without the writes
	acked  int             // the last write
	lost   []string
}

func (j *journal) ServeHTTP(_ http.ResponseWriter, r *http.Request) {
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.seen[r.URL.Path] {
		return
	}
	j.seen[r.URL.Path] = true
	words := strings.Split(r.URL.Path+"/", "/")
	n, _ := strconv.Atoi(words[3]) // 0 where there is no number
	if words[2] == "wrote" {
		j.acked = n
		return
	}
	if words[2] == "db" && n < j.acked {
		j.lost = append(j.lost, fmt.Sprintf("the database starts with %d of %d acknowledged writes", n, j.acked))
	}
	j.events = append(j.events, words[2])
}

func (j *journal) read() (events []string, acked int, lost []string) {
	j.mu.Lock()
	defer j.mu.Unlock()
	return slices.Clone(j.events), j.acked, slices.Clone(j.lost)
}

// site is three peers with the project. The database and `beside` begin on h1, and `apart` on h2.
type site struct {
	labtest.Cluster
	journal journal
}

func newSite(t *testing.T) *site {
	s := &site{journal: journal{seen: map[string]bool{}}}
	s.Lab = labtest.Start(t, "blackout", lab.Options{Peers: 3, Flags: []string{"--rebalance-after", "off"}})
	listener, err := s.ListenOn(t.Context(), lab.Client, ":8099")
	must(t, err)
	server := &http.Server{Handler: &s.journal}
	go server.Serve(listener) // until it is closed
	t.Cleanup(func() { server.Close() })

	file := filepath.Join(t.TempDir(), "compose.yaml")
	must(t, os.WriteFile(file, []byte(project), 0o644))
	up := "rookery compose -p shop -f " + file + " up -d "
	s.Must(t, "h1", "sh", "-ec", "rookery cordon h2 h3; "+up+"beside; rookery uncordon h2; rookery cordon h1; "+up+
		"--no-deps apart; rookery uncordon h1 h3")
	labtest.Eventually(t, labtest.Patience, func() error { return s.started("beside", "apart") })
	return s
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// started is nil once the journal has all of these events.
func (s *site) started(want ...string) error {
	events, _, _ := s.journal.read()
	if slices.ContainsFunc(want, func(event string) bool { return !slices.Contains(events, event) }) {
		return fmt.Errorf("of %v, the journal has %v", want, events)
	}
	return nil
}

// copied waits until the volume could fail over, and the database has written since. It returns the primary.
func (s *site) copied(t *testing.T) (primary string) {
	t.Helper()
	labtest.Eventually(t, labtest.Patience, func() error {
		all, err := s.Volumes(t.Context(), "h1", "shop")
		if err != nil || len(all) != 1 {
			return errors.Join(err, fmt.Errorf("the volumes are %+v", all))
		}
		primary = all[0].Peer
		return all[0].Copied(time.Time{})
	})
	_, before, _ := s.journal.read()
	labtest.Eventually(t, labtest.Patience, func() error {
		if _, acked, _ := s.journal.read(); acked < before+2 {
			return errors.New("the database does not write")
		}
		return nil
	})
	return primary
}

// cutPower ends all peers at once, and begins a new journal.
func (s *site) cutPower(t *testing.T) {
	t.Helper()
	for _, strike := range []func(context.Context, string) error{s.Freeze, s.Crash} { // none sees another one die
		for _, h := range s.Peers() {
			must(t, strike(t.Context(), h.Name))
		}
	}
	s.forget()
}

func (s *site) forget() {
	s.journal.mu.Lock()
	defer s.journal.mu.Unlock()
	s.journal.events, s.journal.lost = nil, nil
}

// keptAll fails the test for good if the database has started without an acknowledged write.
func (s *site) keptAll(t *testing.T) {
	t.Helper()
	if _, _, lost := s.journal.read(); len(lost) > 0 {
		labtest.Lost(t, "%s", strings.Join(lost, "; "))
		t.FailNow()
	}
}

// inOrder waits for the applications, and checks that each has started once and after the database.
func (s *site) inOrder(t *testing.T) {
	t.Helper()
	labtest.Eventually(t, labtest.Patience, func() error { return s.started("healthy", "beside", "apart") })
	events, _, _ := s.journal.read()
	if got := strings.Join(events, " "); got != "db healthy beside apart" && got != "db healthy apart beside" {
		t.Errorf("the services have started as: %s", got)
	}
}
