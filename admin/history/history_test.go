package history

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"runtime"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/rundigitalplatform/rookery/admin/adminapi"
)

// machine is a peer whose containers each use half a core and 100 bytes.
type machine struct {
	*Recorder
	mu      sync.Mutex
	started map[string]time.Time // by WORKLOAD/ID
	skew    time.Duration
	volumes []Volume
}

func startMachine(t *testing.T, name string, neighbour ...*machine) *machine {
	m, booted := &machine{started: map[string]time.Time{}}, time.Now()
	m.Recorder = New(Config{Peer: name, Log: slog.New(slog.DiscardHandler),
		Volumes: func() []Volume { m.mu.Lock(); defer m.mu.Unlock(); return m.volumes },
		Read: func(context.Context) (Reading, error) {
			m.mu.Lock()
			defer m.mu.Unlock()
			out := Reading{CPU: time.Since(booted), Cores: 4, Memory: Level{1000, 4000}}
			for id, at := range m.started {
				workload, _, _ := strings.Cut(id, "/")
				out.Containers = append(out.Containers, Container{id, Workload{"Deployment", "shop", workload}, time.Since(at) / 2, 100, at.Before(booted)})
			}
			return out, nil
		}})
	m.wall = func() time.Time { m.mu.Lock(); defer m.mu.Unlock(); return time.Now().Add(m.skew) }
	for _, n := range neighbour {
		m.cfg.Neighbour = func() string { return n.cfg.Peer }
		m.cfg.Fetch = func(ctx context.Context, _ string, since, back time.Duration) ([]adminapi.Track, error) {
			return n.Tracks(ctx, adminapi.UsageQuery{Since: since, Sampled: true}, back), nil
		}
	}
	go m.Run(t.Context())
	synctest.Wait()
	return m
}

func (m *machine) change(f func()) { m.mu.Lock(); defer m.mu.Unlock(); f() }

// site asks machines as admin/adminapi does.
func site(t *testing.T, q adminapi.UsageQuery, all ...*machine) adminapi.Usage {
	sum, back := NewSum(q), time.Since(time.Now().Add(-time.Minute/2).Truncate(time.Minute))
	for _, m := range all {
		sum.Add(m.cfg.Peer, m.Tracks(t.Context(), q, back))
	}
	return sum.Usage()
}

func text(m *adminapi.Metric) string {
	var b strings.Builder
	for _, v := range append(m.Values, m.Now) {
		if v == nil {
			b.WriteString("- ")
		} else {
			fmt.Fprintf(&b, "%.3g ", *v)
		}
	}
	return fmt.Sprintf("%s(%.3g, %.3g)", &b, m.Mean, m.Peak)
}

func expect(t *testing.T, what string, m *adminapi.Metric, want string) {
	t.Helper()
	if have := text(m); have != want {
		t.Errorf("%s: values, now (mean, peak) are %s, want %s", what, have, want)
	}
}

func TestAWorkloadIsSummedAndGoesOnWhenItMoves(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, b := startMachine(t, "a"), startMachine(t, "b")
		a.change(func() { a.started["web/1"], a.started["web/2"] = time.Now(), time.Now() })
		time.Sleep(150 * time.Second)
		a.change(func() { delete(a.started, "web/2") })
		b.change(func() { b.started["web/3"] = time.Now() })
		time.Sleep(130 * time.Second)
		u := site(t, adminapi.UsageQuery{Since: 5 * time.Minute}, a, b)
		if len(u.Workloads) != 1 || len(u.Nodes) != 2 || fmt.Sprint(u.Workloads[0].Peers) != "[a b]" || u.StepSeconds != 60 {
			t.Fatalf("%+v", u)
		}
		expect(t, "memory", u.Workloads[0].Memory, "- 200 200 200 200 200 (200, 200)")
		expect(t, "cpu", u.Workloads[0].CPU, "- 1 1 0.75 1 1 (0.938, 1)")
		expect(t, "node", u.Nodes[0].CPU, "- 1 1 1 1 1 (1, 1)")
		expect(t, "in steps", site(t, adminapi.UsageQuery{Since: 4 * time.Minute, Step: 90 * time.Second}, a, b).Workloads[0].CPU, "1 0.875 1 (0.938, 1)")
		if u := site(t, adminapi.UsageQuery{Namespace: "other"}, a); len(u.Workloads) != 0 || len(u.Nodes[0].CPU.Values) != mostValues {
			t.Errorf("of another namespace: %+v", u)
		}
	})
}

func TestAContainerThatWasAdoptedMakesNoPeak(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := startMachine(t, "a")
		m.change(func() { m.started["db/1"] = time.Now().Add(-1000 * time.Hour) })
		time.Sleep(160 * time.Second)
		expect(t, "cpu", site(t, adminapi.UsageQuery{Since: 2 * time.Minute}, m).Workloads[0].CPU, "- 0.5 0.5 (0.5, 0.5)")
	})
}

func TestClocksMayBeWrongAndJump(t *testing.T) {
	for _, jump := range []time.Duration{-30 * 365 * 24 * time.Hour, 17 * time.Second, -29 * time.Second, 30 * time.Second, 400*24*time.Hour + 44*time.Second} {
		synctest.Test(t, func(t *testing.T) {
			a, b := startMachine(t, "a"), startMachine(t, "b")
			for _, m := range []*machine{a, b} {
				m.change(func() { m.started["web/"+m.cfg.Peer] = time.Now() })
			}
			time.Sleep(200 * time.Second)
			b.change(func() { b.skew = jump })
			time.Sleep(200 * time.Second)
			expect(t, jump.String(), site(t, adminapi.UsageQuery{Since: 5 * time.Minute}, a, b).Workloads[0].Memory, "200 200 200 200 200 200 (200, 200)")
		})
	}
}

func heap() int {
	var m runtime.MemStats
	runtime.GC()
	runtime.GC()
	runtime.ReadMemStats(&m)
	return int(m.HeapAlloc)
}

// More than a day of 100 pods, each a workload of its own, with the longest names. Every tenth minute is enough to
// have each hour allocated.
func TestMemoryIsBounded(t *testing.T) {
	for _, c := range []struct {
		name                 string
		steady, claims, jobs int
		wholeDay             bool
	}{
		{"steady, each with a claim", 100, 100, 0, true},
		{"half are new Jobs in every sample", 50, 50, 50, true},
		{"all are new in every sample", 0, 0, 100, false},
		{"more than there is room for", 400, 0, 0, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			before, s, last := heap(), &store{}, 26*60
			name := func(n int) string { return fmt.Sprintf("%0253d", n) }
			for minute := 0; minute <= last; minute += 10 {
				values := map[key]float32{}
				for _, metric := range []string{cpu, memory} {
					for i := range c.steady {
						values[key{"workloads", "Deployment", "shop", name(i), metric}] = 1
					}
					for i := range c.jobs {
						values[key{"workloads", "Job", "shop", name(minute*1000 + i), metric}] = 1
					}
				}
				for i := range c.claims {
					values[key{"volumes", "PersistentVolumeClaim", "shop", name(i), disk}] = 1
				}
				if s.put(minute, values); minute%130 == 0 {
					if used := heap() - before; used > 3e6 {
						t.Fatalf("after %d minutes it takes %d bytes", minute, used)
					}
				}
			}
			t.Logf("%d bytes in %d tracks", heap()-before, len(s.tracks))
			if c.steady > 0 {
				day := s.tracks[key{"workloads", "Deployment", "shop", name(0), cpu}].read(last, keptMinutes)
				if isNone(day[0]) || isNone(day[keptMinutes-10]) == c.wholeDay {
					t.Errorf("now is %v, a day ago %v", day[0], day[keptMinutes-10])
				}
			}
		})
	}
}

func TestVolumesAreNotWalkedAtRest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := startMachine(t, "a")
		var walks, used int64
		count := func() (n int64) { m.change(func() { n = walks }); return n }
		m.change(func() {
			m.volumes = []Volume{{Name: "v", Namespace: "shop", Claim: "data", Capacity: 1 << 30,
				Used:   func() (n int64, _ error) { m.change(func() { walks, n = walks+1, used }); return n, nil },
				Filled: func() (n int64, _ error) { m.change(func() { n = used }); return n, nil }}}
		})
		time.Sleep(3*time.Hour + time.Second)
		if site(t, adminapi.UsageQuery{}, m); count() != 1 {
			t.Errorf("%d walks at rest", count())
		}
		for range 60 {
			m.change(func() { used += 2 << 20 })
			time.Sleep(time.Minute)
		}
		if count() != 7 {
			t.Errorf("%d walks with an hour of writing", count())
		}
		if have := site(t, adminapi.UsageQuery{}, m, m).Volumes[0].Disk; *have.Now != 120<<20 || have.Capacity != 1<<30 {
			t.Errorf("when asked, of two peers: %s of %v", text(have), have.Capacity)
		}
	})
}

func TestWorkloadsOfPods(t *testing.T) {
	owned := func(kind, name string) metav1.ObjectMeta {
		return metav1.ObjectMeta{Name: "p", Labels: map[string]string{"pod-template-hash": "abc"},
			OwnerReferences: []metav1.OwnerReference{{Kind: kind, Name: name, UID: types.UID(name), Controller: new(true)}}}
	}
	asked := 0
	o := &Owners{Job: func(_ context.Context, _, name string) (metav1.Object, error) {
		switch asked++; name {
		case "night-1":
			return new(owned("CronJob", "night")), nil
		case "once":
			return &metav1.ObjectMeta{}, nil
		}
		return nil, errors.New("not found")
	}}
	for range 2 {
		for want, meta := range map[string]metav1.ObjectMeta{
			"Pod p": {Name: "p"}, "Deployment web": owned("ReplicaSet", "web-abc"), "ReplicaSet bare": owned("ReplicaSet", "bare"),
			"StatefulSet db": owned("StatefulSet", "db"), "DaemonSet d": owned("DaemonSet", "d"),
			"CronJob night": owned("Job", "night-1"), "Job once": owned("Job", "once"), "Job gone": owned("Job", "gone"),
		} {
			if w := o.Of(t.Context(), &v1.Pod{ObjectMeta: meta}); w.Kind+" "+w.Name != want {
				t.Errorf("%+v, want %s", w, want)
			}
		}
	}
	if asked != 4 {
		t.Errorf("%d Jobs were read, want each once and the missing one twice", asked)
	}
}

func TestUsageOutlivesItsPeer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := startMachine(t, "a")
		a.change(func() { a.started["web/1"] = time.Now() })
		time.Sleep(130 * time.Second)
		b := startMachine(t, "b", a)
		time.Sleep(150 * time.Second)
		q := adminapi.UsageQuery{Of: adminapi.UsageOfWorkloads, Namespace: "shop", Since: 5 * time.Minute}
		expect(t, "both", site(t, q, b, a).Workloads[0].Memory, "- 100 100 100 100 100 (100, 100)")
		expect(t, "a is dead", site(t, q, b).Workloads[0].Memory, "- 100 100 100 100 - (100, 100)")
		expect(t, "a is back", site(t, q, startMachine(t, "a"), b).Workloads[0].Memory, "- 100 100 100 100 - (100, 100)")
		if q.Namespace = "other"; len(site(t, q, b).Workloads) > 0 {
			t.Error("a copy shows in another namespace")
		}
	})
}
