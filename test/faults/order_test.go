package faults

import (
	"context"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/anishathalye/porcupine"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/test/lab"
	"github.com/rundigitalplatform/rookery/test/lab/labtest"
)

// clients ask all peers for a few ConfigMaps, and note what they are told.
type clients struct {
	names   []string
	stop    chan struct{}
	running sync.WaitGroup

	mu    sync.Mutex
	clock int64 // counts what began and ended
	ops   []porcupine.Operation
}

// wish is an operation on one ConfigMap: a read, or a write if to is not "", which happens only if its value is still from; "": if
// it does not exist.
type wish struct{ name, from, to string }

type answer struct {
	outcome string // done, refused (a condition), unknown
	value   string // as it was read
}

// startClients begins with ConfigMaps of its own for each seed.
func startClients(t *testing.T, seed int) *clients {
	c := &clients{stop: make(chan struct{})}
	for i := range 3 {
		c.names = append(c.names, fmt.Sprintf("order-%d-%d", seed, i))
	}
	t.Cleanup(c.running.Wait) // of a test that has failed before its check
	for id, peer := range shared.Peers() {
		c.running.Go(func() {
			for n := 0; ; n++ {
				select {
				case <-c.stop:
					return
				case <-t.Context().Done():
					return
				case <-time.After(500 * time.Millisecond):
				}
				c.ask(t, id, peer.Name, fmt.Sprintf("%d.%d", id, n))
			}
		})
	}
	return c
}

// ask reads a ConfigMap, and perhaps writes it then.
func (c *clients) ask(t *testing.T, id int, peer, value string) {
	name := c.names[rand.IntN(len(c.names))]
	had, revision, ok := c.read(t, id, peer, name)
	if !ok || rand.IntN(3) == 0 {
		return
	}
	time.Sleep(time.Duration(rand.IntN(100)) * time.Millisecond) // in which somebody else may write it
	maps := shared.On(t, peer).CoreV1().ConfigMaps("hello")
	obj := &corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Name: name, ResourceVersion: revision}, Data: map[string]string{"v": value}}
	ctx, cancel := context.WithTimeout(t.Context(), 6*time.Second)
	defer cancel()
	end := c.begin(id, wish{name, had, value})
	var err error
	if had == "" {
		_, err = maps.Create(ctx, obj, metav1.CreateOptions{})
	} else {
		_, err = maps.Update(ctx, obj, metav1.UpdateOptions{})
	}
	switch {
	case err == nil:
		end(answer{outcome: "done"})
	case apierrors.IsConflict(err), apierrors.IsAlreadyExists(err):
		end(answer{outcome: "refused"})
	case errors.Is(err, syscall.ECONNREFUSED): // nobody has heard it
	default:
		end(answer{outcome: "unknown"})
	}
}

// read tells what a ConfigMap has, and its revision; not ok: the peer does not know, or knows only how it was.
func (c *clients) read(t *testing.T, id int, peer, name string) (value, revision string, ok bool) {
	ctx, cancel := context.WithTimeout(t.Context(), 6*time.Second)
	defer cancel()
	var warned atomic.Bool
	ctx = lab.WithWarnings(ctx, func(string) { warned.Store(true) })
	end := c.begin(id, wish{name: name})
	obj, err := shared.On(t, peer).CoreV1().ConfigMaps("hello").Get(ctx, name, metav1.GetOptions{})
	switch {
	case warned.Load():
		return "", "", false
	case apierrors.IsNotFound(err):
	case err != nil:
		return "", "", false
	default:
		value, revision = obj.Data["v"], obj.ResourceVersion
	}
	end(answer{"done", value})
	return value, revision, true
}

// begin notes that something is asked, and returns what notes the answer.
func (c *clients) begin(id int, w wish) func(answer) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.clock++
	call := c.clock
	return func(a answer) {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.clock++
		op := porcupine.Operation{ClientId: id, Input: w, Output: a, Call: call, Return: c.clock}
		if a.outcome == "unknown" {
			op.Return = math.MaxInt64 // it may yet happen
		}
		c.ops = append(c.ops, op)
	}
}

// check stops the clients, asks each peer once more, and looks for an order of all operations that explains all answers.
func (c *clients) check(t *testing.T) {
	t.Helper()
	close(c.stop)
	c.running.Wait()
	for id, peer := range shared.Peers() {
		for _, name := range c.names {
			eventually(t, patience, func() error {
				if _, _, ok := c.read(t, id, peer.Name, name); !ok {
					return fmt.Errorf("%s does not say what %s is", peer.Name, name)
				}
				return nil
			})
		}
	}
	model := porcupine.Model{
		Partition: func(ops []porcupine.Operation) [][]porcupine.Operation {
			parts := make([][]porcupine.Operation, len(c.names))
			for _, op := range ops {
				for i, name := range c.names {
					if op.Input.(wish).name == name {
						parts[i] = append(parts[i], op)
					}
				}
			}
			return parts
		},
		Init: func() any { return "" },
		Step: func(state, input, output any) (bool, any) {
			now, w, a := state.(string), input.(wish), output.(answer)
			switch {
			case w.to == "":
				return a.value == now, now
			case w.from != now:
				return a.outcome != "done", now
			}
			return a.outcome != "refused", w.to
		},
		DescribeOperation: func(input, output any) string { return fmt.Sprintf("%+v -> %+v", input, output) },
	}
	counts := map[string]int{}
	for _, op := range c.ops {
		counts[op.Output.(answer).outcome]++
	}
	result, info := porcupine.CheckOperationsVerbose(model, c.ops, time.Minute)
	t.Logf("operations: %v; they fit one order: %s", counts, result)
	if result == porcupine.Illegal {
		path := t.ArtifactDir() + "/history.html"
		labtest.Lost(t, "what the peers have told fits no order; see %s: %v", path, porcupine.VisualizePath(model, info, path))
	}
}
