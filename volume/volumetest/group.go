package volumetest

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"sync"
	"testing"

	"github.com/rundigitalplatform/rookery/volume"
)

// Pod stands for the one pod that uses all volumes of a store. Its zero value is ready.
type Pod struct {
	running sync.Mutex // held for each write, and while it is frozen

	mu            sync.Mutex
	holds, frozen int
}

// Freeze is for the Config of a store.
func (p *Pod) Freeze(context.Context, string) (thaw func() error, any bool, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.holds++; p.holds == 1 {
		p.frozen++
		p.running.Lock()
	}
	return func() error {
		p.mu.Lock()
		defer p.mu.Unlock()
		if p.holds--; p.holds == 0 {
			p.running.Unlock()
		}
		return nil
	}, true, nil
}

// Frozen is how often it has been frozen.
func (p *Pod) Frozen() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.frozen
}

// Count writes 1, 2, 3 and so on to the file "count" of each directory in turn, until stop is called.
func (p *Pod) Count(t *testing.T, dirs ...string) (stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	var done sync.WaitGroup
	for _, dir := range dirs {
		write(t, dir, "count", "0")
	}
	done.Go(func() {
		for n := 1; ctx.Err() == nil; n++ {
			for _, dir := range dirs {
				p.running.Lock()
				f, err := os.OpenFile(filepath.Join(dir, "count"), os.O_WRONLY, 0)
				if err == nil {
					_, err = f.WriteString(strconv.Itoa(n))
					err = errors.Join(err, f.Close())
				}
				p.running.Unlock()
				if err != nil {
					t.Error(err)
					return
				}
			}
		}
	})
	return func() { cancel(); done.Wait() }
}

// Counted is what [Pod.Count] had last written to a directory of a volume when a snapshot was taken.
func Counted(t *testing.T, s volume.Snapshotter, name string, taken volume.Snapshot, dir string) int {
	t.Helper()
	must(t, s.Clone(t.Context(), "counted", name, taken.ID))
	defer remove(t, s, "counted")
	restore(t, s, "counted", taken)
	path, err := s.Path("counted")
	must(t, err)
	text, err := os.ReadFile(filepath.Join(path, dir, "count"))
	must(t, err)
	n, err := strconv.Atoi(string(text))
	must(t, err)
	return n
}

// RunGroups tests snapshots of several volumes, in a store that freezes pod.
func RunGroups(t *testing.T, s volume.GroupSnapshotter, pod *Pod) {
	log, data := create(t, s, "log"), create(t, s, "data")
	all := func(names ...string) []volume.Snapshot {
		t.Helper()
		taken, err := s.SnapshotAll(t.Context(), names)
		must(t, err)
		return taken
	}
	first := all("log", "data")
	has(t, s, "log", first[0])
	has(t, s, "data", first[1])
	frozen := pod.Frozen()
	if again := all("data", "log", "data"); !slices.Equal(again, []volume.Snapshot{first[1], first[0], first[1]}) {
		t.Errorf("nothing has changed, and there is %v after %v", again, first)
	}
	if pod.Frozen() != frozen {
		t.Error("nothing has changed, and the pod was frozen")
	}
	write(t, log, "file", "one")
	if _, err := s.SnapshotAll(t.Context(), []string{"log", "none"}); !errors.Is(err, volume.ErrMissing) {
		t.Errorf("with a volume that is not here: %v", err)
	}
	has(t, s, "log", first[0])
	second := all("log", "data")
	has(t, s, "log", first[0], second[0])
	has(t, s, "data", first[1])
	if alone := snapshot(t, s, "log"); second[1] != first[1] || alone != second[0] {
		t.Errorf("one has changed, and there is %v and then %v after %v", second, alone, first)
	}

	stop := pod.Count(t, log, data)
	var pairs [][]volume.Snapshot
	for range 4 {
		pairs = append(pairs, all("log", "data"))
	}
	stop()
	for _, pair := range pairs {
		ahead, behind := Counted(t, s, "log", pair[0], ""), Counted(t, s, "data", pair[1], "")
		if ahead != behind && ahead != behind+1 {
			t.Errorf("the log is at record %d and the data at %d", ahead, behind)
		}
	}
	remove(t, s, "log")
	remove(t, s, "data")
}
