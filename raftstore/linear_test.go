package raftstore_test

import (
	"context"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"os"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/anishathalye/porcupine"

	"github.com/rundigitalplatform/rookery/raftstore"
	"github.com/rundigitalplatform/rookery/raftstore/rafttest"
)

// number is what a variable of the environment says, or what is usual.
func number(name string, usual int) int {
	if n, err := strconv.Atoi(os.Getenv(name)); err == nil {
		return n
	}
	return usual
}

// Answers of all peers fit one order of all operations, whatever happens to peers and lines: peers die and come back, some with a torn log,
// are cut off from all or some in one direction or both, and lines are slow or lose what is sent. In the end all peers
// have the same state. Each seed is a cluster of its own, whose minutes pass at once.
//
// ROOKERY_SEED and ROOKERY_RUNS choose some. A seed has much the same faults each time, and goroutines take turns as they like.
func TestOneOrderOfAll(t *testing.T) {
	runs := 1000
	if testing.Short() {
		runs = 1
	}
	first, runs := number("ROOKERY_SEED", 1), number("ROOKERY_RUNS", runs)
	done := map[string]int{}
	for seed := first; seed < first+runs; seed++ {
		w := &ordeal{fate: rand.New(rand.NewPCG(uint64(seed), 0)), began: time.Now()}
		dir := inMemory(t)
		inBubble(t, func(t *testing.T) { w.endure(t, dir) })
		if err := os.RemoveAll(dir); err != nil { // there may be many
			t.Error(err)
		}
		w.check(t)
		for _, op := range w.history {
			done[op.Output.(answer).outcome]++
		}
		if t.Failed() {
			t.Fatalf("seed %d:\n%s", seed, strings.Join(w.story, "\n"))
		}
	}
	t.Logf("%d clusters, operations: %v", runs, done)
}

// inBubble is [synctest.Test], but goroutines may be left that wait for Raft, which never answers some of what it has when it stops.
func inBubble(t *testing.T, f func(*testing.T)) {
	defer func() {
		if p := recover(); p != nil && !strings.Contains(fmt.Sprint(p), "main bubble goroutine has exited") {
			panic(p)
		}
	}()
	synctest.Test(t, f)
}

// inMemory is a directory that costs no disk, where there is one: what a power cut leaves is tested elsewhere.
func inMemory(t *testing.T) string {
	dir, err := os.MkdirTemp("/dev/shm", "rookery-test-")
	if err != nil {
		return t.TempDir()
	}
	t.Cleanup(func() {
		if err := os.RemoveAll(dir); err != nil {
			t.Error(err)
		}
	})
	return dir
}

// ordeal is a cluster that has some bad minutes, and what was asked of it meanwhile.
type ordeal struct {
	fate  *rand.Rand
	began time.Time

	mu      sync.Mutex
	clock   int64 // counts what began and ended
	history []porcupine.Operation
	written int
	story   []string
}

func (w *ordeal) tell(format string, args ...any) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.story = append(w.story, fmt.Sprintf("%8.3f ", time.Since(w.began).Seconds())+fmt.Sprintf(format, args...))
}

// question is an operation on one key: a write if to is not 0, which happens only if the value is still from (-1: any).
type question struct {
	key      string
	from, to int
}

type answer struct {
	outcome string // read, written, refused (a condition), unknown
	value   int    // as it was; 0: none
}

func (w *ordeal) endure(t *testing.T, dir string) {
	w.began = time.Now()
	names := []string{"a", "b", "c", "d", "e"}[:3+2*w.fate.IntN(2)]
	lines := rafttest.NewLines(rand.New(rand.NewPCG(w.fate.Uint64(), 0)))
	c := fetching(t, lines, dir, names...)
	stop := make(chan struct{})
	var clients sync.WaitGroup
	for i := range 6 {
		fate := rand.New(rand.NewPCG(w.fate.Uint64(), 0))
		clients.Go(func() {
			for {
				select {
				case <-stop:
					return
				case <-time.After(time.Duration(fate.IntN(400)) * time.Millisecond):
				}
				if p := c.Peers()[names[fate.IntN(len(names))]]; p != nil {
					w.ask(t, i, p, fate)
				}
			}
		})
	}
	for range 8 {
		w.suffer(t, c, lines, names)
	}
	close(stop)
	clients.Wait()
	c.Agree()
	for _, key := range keys {
		w.read(t, -1, c.Leader(), key)
	}
}

// suffer lets one thing go wrong for a while, or two at a time.
func (w *ordeal) suffer(t *testing.T, c *rafttest.Cluster, lines *rafttest.Lines, names []string) {
	all := func(weather rafttest.Weather, which func(from, to string) bool) {
		for _, from := range names {
			for _, to := range names {
				if from != to && which(from, to) {
					lines.Set(from, to, weather)
				}
			}
		}
	}
	everywhere := func(string, string) bool { return true }
	pause := func(most int) { time.Sleep(time.Duration(w.fate.IntN(most)) * time.Millisecond) }
	victim := names[w.fate.IntN(len(names))]
	if w.fate.IntN(2) == 0 {
		for name, p := range c.Peers() {
			if p.IsLeader() {
				victim = name
			}
		}
	}
	other := names[w.fate.IntN(len(names))]
	for other == victim {
		other = names[w.fate.IntN(len(names))]
	}
	dead := rafttest.Weather{Dead: true}
	var killed []string
	for range 1 + w.fate.IntN(2) {
		switch w.fate.IntN(8) {
		case 0:
			w.tell("%s is cut off", victim)
			all(dead, func(from, to string) bool { return from == victim || to == victim })
		case 1:
			w.tell("nobody hears %s", victim)
			all(dead, func(from, _ string) bool { return from == victim })
		case 2:
			w.tell("%s hears nobody", victim)
			all(dead, func(_, to string) bool { return to == victim })
		case 3:
			w.tell("%s does not reach %s", victim, other)
			all(dead, func(from, to string) bool { return from == victim && to == other })
		case 4:
			weather := rafttest.Weather{Delay: time.Duration(w.fate.IntN(600)) * time.Millisecond, Loss: float64(w.fate.IntN(30)) / 100}
			w.tell("lines are like %+v", weather)
			all(weather, everywhere)
		case 5:
			if p := c.Peers()[victim]; p != nil {
				w.tell("%s hands leadership over", victim)
				go func() { _ = p.Raft().LeadershipTransfer().Error() }() // most do not lead
			}
		default:
			if p := c.Peers()[victim]; p != nil {
				machine := w.fate.IntN(2) == 0
				w.tell("%s dies, its machine too: %v", victim, machine)
				if machine {
					all(dead, func(from, to string) bool { return from == victim || to == victim })
				}
				c.Halt(p)
				killed = append(killed, victim)
			}
		}
		pause(5000)
		victim, other = other, victim
	}
	all(rafttest.Weather{Delay: 3 * time.Millisecond}, everywhere)
	for i, name := range killed {
		if i == len(killed)-1 && w.fate.IntN(2) == 0 {
			w.tell("the log of %s is torn", name)
			tear(t, c, name)
		}
		c.Start(name, false)
	}
	w.tell("all is mended")
	pause(6000)
}

var keys = []string{"x", "y"}

// ask reads a key, or writes it, or writes it if it is still as it was read.
func (w *ordeal) ask(t *testing.T, client int, p *rafttest.Peer, fate *rand.Rand) {
	key := keys[fate.IntN(len(keys))]
	what := fate.IntN(4)
	if what == 0 {
		w.read(t, client, p, key)
		return
	}
	from, cond := -1, raftstore.Any
	if what > 1 {
		from, cond = valueOf(p.Get(key))
	}
	w.mu.Lock()
	w.written++
	to := w.written
	w.mu.Unlock()
	end := w.begin(client, question{key, from, to})
	res, err := p.Txn(context.Background(), raftstore.Txn{{Key: key, If: cond, Kind: raftstore.Put, Value: []byte(strconv.Itoa(to))}})
	switch {
	case errors.Is(err, raftstore.ErrUncertain):
		end(answer{outcome: "unknown"})
	case err != nil: // it surely did not happen
	default:
		value, _ := valueOf(res.Current[0], 0)
		end(answer{map[bool]string{true: "written", false: "refused"}[res.Applied], value})
	}
}

func (w *ordeal) read(t *testing.T, client int, p *rafttest.Peer, key string) {
	end := w.begin(client, question{key: key})
	if err := p.Sync(context.Background()); err == nil {
		value, _ := valueOf(p.Get(key))
		end(answer{"read", value})
	} else if client < 0 {
		t.Errorf("read %s when all is well: %v", key, err)
	}
}

// valueOf is what a key holds and its revision; 0: it is not there.
func valueOf(kv *raftstore.KV, _ int64) (value int, revision int64) {
	if kv == nil {
		return 0, 0
	}
	value, err := strconv.Atoi(string(kv.Value))
	if err != nil {
		return math.MinInt, kv.ModRevision
	}
	return value, kv.ModRevision
}

// begin notes that a client asks something, and returns what notes the answer.
func (w *ordeal) begin(client int, q question) func(answer) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.clock++
	call := w.clock
	return func(a answer) {
		w.mu.Lock()
		defer w.mu.Unlock()
		w.clock++
		op := porcupine.Operation{ClientId: client + 1, Input: q, Output: a, Call: call, Return: w.clock}
		if a.outcome == "unknown" {
			op.Return = math.MaxInt64 // it may yet happen
		}
		w.history = append(w.history, op)
	}
}

// check looks for an order of all operations that explains all answers.
func (w *ordeal) check(t *testing.T) {
	model := porcupine.Model{
		Partition: func(ops []porcupine.Operation) [][]porcupine.Operation {
			byKey := make([][]porcupine.Operation, len(keys))
			for _, op := range ops {
				for i, key := range keys {
					if op.Input.(question).key == key {
						byKey[i] = append(byKey[i], op)
					}
				}
			}
			return byKey
		},
		Init: func() any { return 0 },
		Step: func(state, input, output any) (bool, any) {
			now, q, a := state.(int), input.(question), output.(answer)
			happens := q.to != 0 && (q.from == -1 || q.from == now)
			next := now
			if happens {
				next = q.to
			}
			switch a.outcome {
			case "written":
				return happens && a.value == now, next
			case "refused":
				return !happens && a.value == now, now
			case "unknown":
				return true, next
			}
			return a.value == now, now
		},
		DescribeOperation: func(input, output any) string { return fmt.Sprintf("%+v -> %+v", input, output) },
	}
	result, info := porcupine.CheckOperationsVerbose(model, w.history, time.Minute)
	if result == porcupine.Ok {
		return
	}
	path := t.ArtifactDir() + "/history.html"
	t.Errorf("an order of the %d operations was looked for, and the result is %q; see %s: %v",
		len(w.history), result, path, porcupine.VisualizePath(model, info, path))
}
