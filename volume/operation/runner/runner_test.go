package runner

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"k8s.io/apiserver/pkg/authentication/user"
	"k8s.io/client-go/rest"

	"github.com/rundigitalplatform/rookery/raftstore"
	"github.com/rundigitalplatform/rookery/volume/operation"
)

var jane = &user.DefaultInfo{Name: "jane"}

// site has a store, and records each call of an operation's function.
type site struct {
	*testing.T
	keys *raftstore.Memory
	*Store
	mu    sync.Mutex
	calls []string
	// status is what the API answers.
	status atomic.Int32
}

func inSite(t *testing.T, test func(*site)) {
	synctest.Test(t, func(t *testing.T) {
		s := &site{T: t, keys: raftstore.NewMemory()}
		s.Store = NewStore(s.keys, "h1")
		s.status.Store(http.StatusOK)
		test(s)
	})
}

func (s *site) RoundTrip(*http.Request) (*http.Response, error) {
	return &http.Response{StatusCode: int(s.status.Load()), Body: http.NoBody}, nil
}

// runner does what a spec says: "hand over", "fail", or work until it is cancelled, and then take that back.
func (s *site) runner(peer string) Runner {
	work := Of(func(ctx context.Context, run *Run, spec string) error {
		write := func(what string) {
			client, _ := rest.HTTPClientFor(run.Client(&rest.Config{Transport: s}))
			if resp, err := client.Post("http://api", "", nil); err == nil && resp.StatusCode == http.StatusOK {
				s.mu.Lock()
				defer s.mu.Unlock()
				s.calls = append(s.calls, peer+" "+what)
			}
		}
		if fmt.Fprintln(run, "begun"); ctx.Err() == nil {
			write(spec)
		}
		switch spec {
		case "hand over":
			return run.Continue("work")
		case "fail":
			for i := range 2 * maxLines {
				fmt.Fprintln(run, i)
			}
			return errors.New("broken")
		}
		_, _ = io.Copy(io.Discard, run.Watch("file", 9, io.NopCloser(strings.NewReader("four"))))
		<-ctx.Done()
		write("undo")
		return ctx.Err()
	})
	return Runner{NewStore(s.keys, peer), map[operation.Kind]Func{operation.Move: work}, slog.New(slog.DiscardHandler)}
}

func (s *site) lead(peer string, dead ...string) (end func()) {
	ctx, cancel := context.WithCancel(s.Context())
	go func() { _ = s.runner(peer).Lead(ctx, func(p string) bool { return !slices.Contains(dead, p) }) }()
	return func() { cancel(); synctest.Wait() }
}

func (s *site) submit(spec string, pinned bool, claims ...string) string {
	s.Helper()
	op := operation.New(operation.Move, "Move", spec, claims...)
	op.Pinned = pinned
	status, err := s.Submit(s.Context(), jane, op)
	if err != nil {
		s.Fatal(err)
	}
	return status.ID
}

// saw wants these calls since the last look, and returns the newest operation.
func (s *site) saw(want string) operation.Operation {
	s.Helper()
	time.Sleep(5 * time.Second)
	s.mu.Lock()
	defer s.mu.Unlock()
	all, err := s.List()
	if got := strings.Join(s.calls, ", "); got != want || err != nil {
		s.Fatalf("saw %q (%v), want %q", got, err, want)
	}
	s.calls = nil
	return all[0]
}

func TestOperationOutlivesLeadersAndIsCancelledBetweenThem(t *testing.T) {
	inSite(t, func(s *site) {
		id := s.submit("work", false, "shop/db")
		for _, peer := range []string{"h2", "h3"} {
			end := s.lead(peer)
			op := s.saw(peer + " work")
			if op.Ended != nil || len(op.Lines) != 1 || *op.Reading != (operation.Progress{Label: "file", Bytes: 4, Total: 9}) {
				s.Fatalf("%+v", op)
			}
			before := s.keys.Revision()
			if s.saw(""); s.keys.Revision() != before {
				s.Error("an operation without news writes")
			}
			end()
		}
		if err := s.Cancel(s.Context(), id); err != nil {
			s.Fatal(err)
		}
		s.lead("h1")
		if op := s.saw("h1 undo"); op.Ended == nil || op.Error == "" {
			s.Errorf("%+v", op)
		}
		s.submit("work", false, "shop/db")
	})
}

func TestLostQuorumIsNoFailure(t *testing.T) {
	inSite(t, func(s *site) {
		s.status.Store(http.StatusServiceUnavailable)
		s.lead("h1")
		s.submit("work", false)
		s.saw("")
		s.status.Store(http.StatusOK)
		s.saw("h1 work")
	})
}

func TestWhoRunsIt(t *testing.T) {
	inSite(t, func(s *site) {
		s.submit("work", true)
		end := s.lead("h2")
		s.saw("")
		end()
		end = s.lead("h2", "h1")
		s.saw("h2 work")
		go func() { _ = s.runner("h1").Follow(s.Context()) }()
		s.saw("") // it is back, and the leader has taken over
		end()
		end = s.lead("h3")
		s.saw("h3 work")
		s.submit("hand over", true)
		s.saw("h1 hand over, h3 work")
		end()
	})
}

func TestLocks(t *testing.T) {
	kinds := []operation.Kind{operation.Move, operation.Drain, operation.Rebalance, operation.Promote, operation.Restore, operation.Undo}
	for i, first := range kinds {
		for _, second := range kinds {
			for _, urgent := range []bool{false, true} {
				s := NewStore(raftstore.NewMemory(), "h1")
				a := operation.For(first, "A", operation.Request{ID: "a"}, "shop/db", "shop/log")
				b := operation.For(second, "B", operation.Request{ID: "b"}, "shop/new", "shop/log")
				b.Urgent = urgent
				err := errors.Join(s.Begin(t.Context(), a), s.Begin(t.Context(), b))
				if busy := errors.As(err, new(*operation.Busy)); busy == (urgent && i < 3) {
					t.Errorf("%s, then %s (urgent: %t): %v", first, second, urgent, err)
				}
				a.Claims = a.Claims[:1]
				if err := errors.Join(s.Begin(t.Context(), a), s.Begin(t.Context(), b)); err != nil {
					t.Errorf("%s has let go, and %s: %v", first, second, err)
				}
			}
		}
	}
}

func TestOneOfManyGetsAClaim(t *testing.T) {
	s := NewStore(raftstore.NewMemory(), "h1")
	var asking sync.WaitGroup
	for range 50 {
		asking.Go(func() { _, _ = s.Submit(t.Context(), jane, operation.New(operation.Move, "Move", nil, "shop/db")) })
	}
	asking.Wait()
	if all, err := s.List(); len(all) != 1 {
		t.Errorf("%d have it (%v)", len(all), err)
	}
}

func TestAllIsBounded(t *testing.T) {
	inSite(t, func(s *site) {
		end := s.lead("h2")
		for range maxPinned {
			s.submit("work", true)
		}
		if _, err := s.Submit(s.Context(), jane, operation.Operation{Pinned: true}); !errors.Is(err, ErrTooMany) {
			s.Error(err)
		}
		for range 2 * maxEnded {
			s.submit("fail", false)
			time.Sleep(time.Second)
		}
		if all, _ := s.stored(); len(all) != maxPinned+maxEnded || len(all[0].Lines) != maxLines || all[0].Error != "broken" {
			s.Errorf("%d operations, the newest %+v", len(all), all[0])
		}
		end()
		time.Sleep(remembered)
		if all, _ := s.List(); len(all) != maxPinned {
			s.Errorf("after a day there are %d", len(all))
		}
	})
}
