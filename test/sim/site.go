package sim

import (
	"bufio"
	"context"
	"fmt"
	"log/slog"
	"net/netip"
	"os"
	"path/filepath"
	"runtime/debug"
	"slices"
	"sync"
	"time"

	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	utilruntime "k8s.io/apimachinery/pkg/util/runtime"

	"github.com/rundigitalplatform/rookery/admin/adminapi"
	"github.com/rundigitalplatform/rookery/cluster/voters"
	"github.com/rundigitalplatform/rookery/peer"
	"github.com/rundigitalplatform/rookery/test/sim/internal/lan"
)

// logFile has what all daemons of a run have logged, and the story.
const logFile = "site.log"

// Site is a cluster on its LAN. A scenario calls its methods, and those of its peers, from one goroutine. None returns an
// error that a user could not get: anything else ends the run.
type Site struct {
	Peers []*Peer // h1, h2, …

	dir     string
	lan     *lan.Network
	log     *slog.Logger
	began   time.Time
	faults  faults
	records *records

	mu    sync.Mutex
	file  *bufio.Writer
	story []string
}

func newSite(dir string, peers int) *Site {
	s := &Site{dir: dir, lan: lan.New(netip.MustParsePrefix("192.0.2.0/24")), began: time.Now(), file: bufio.NewWriter(os.Stdout)}
	file, err := os.Create(filepath.Join(dir, logFile))
	s.Must(err)
	s.file.Reset(file)
	s.log = slog.New(slog.NewTextHandler(logOf{s}, &slog.HandlerOptions{ReplaceAttr: s.relativeTime}))
	s.records = newRecords(s)
	s.Must(peer.SetUpLibraries(s.log))
	utilruntime.PanicHandlers = append(utilruntime.PanicHandlers, func(_ context.Context, r any) {
		s.Fatalf("a daemon has survived a panic: %v\n%s", r, debug.Stack())
	})
	for range peers {
		s.AddPeer()
	}
	s.Await(time.Minute, "all peers to take pods", func() error { return s.Peers[0].Do(takePods(peers)) })
	s.Await(time.Minute, "all voters", func() error { return s.Peers[0].Do(vote(voters.Wanted(peers))) })
	s.AwaitHealthy()
	return s
}

// vote fails unless so many peers do.
func vote(want int) func(context.Context, *Client) error {
	return func(ctx context.Context, c *Client) error {
		peers, err := c.Admin.Peers(ctx)
		peers = slices.DeleteFunc(peers, func(p adminapi.PeerInfo) bool { return p.Role != adminapi.Voter && p.Role != adminapi.Leader })
		if err == nil && len(peers) != want {
			err = fmt.Errorf("there are %d", len(peers))
		}
		return err
	}
}

// takePods fails unless there are so many Nodes without a taint.
func takePods(peers int) func(context.Context, *Client) error {
	return func(ctx context.Context, c *Client) error {
		nodes, err := c.Kube.CoreV1().Nodes().List(ctx, metav1.ListOptions{})
		if err != nil {
			return err
		}
		if ready := slices.DeleteFunc(nodes.Items, func(n v1.Node) bool { return len(n.Spec.Taints) > 0 }); len(ready) < peers {
			return fmt.Errorf("only %d do", len(ready))
		}
		return nil
	}
}

// Peer returns the one of a name.
func (s *Site) Peer(name string) *Peer {
	i := slices.IndexFunc(s.Peers, func(p *Peer) bool { return p.Name == name })
	if i < 0 {
		s.Fatalf("there is no peer %q", name)
	}
	return s.Peers[i]
}

// Others are all peers but one.
func (s *Site) Others(but *Peer) []*Peer {
	return slices.DeleteFunc(slices.Clone(s.Peers), func(p *Peer) bool { return p == but })
}

// Tell adds a line to the story.
func (s *Site) Tell(format string, args ...any) {
	line := fmt.Sprintf(format, args...)
	s.log.Info("=== " + line)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.story = append(s.story, s.clock(time.Now())+"  "+line)
}

// Fatalf ends the run, which has failed. Any goroutine may call it.
func (s *Site) Fatalf(format string, args ...any) {
	s.Tell("FAILED: "+format, args...)
	s.exit(1)
}

// Must ends the run if there is an error.
func (s *Site) Must(err error) {
	if err != nil {
		s.Fatalf("%v\n%s", err, debug.Stack())
	}
}

// exit prints the story.
func (s *Site) exit(code int) {
	s.mu.Lock() // for good
	if err := s.file.Flush(); err != nil {
		fmt.Println("the log is incomplete:", err)
	}
	for _, line := range s.story {
		fmt.Println(line)
	}
	os.Exit(code)
}

// Await waits until check has no objection, and returns how long that took. The run fails if it takes longer than
// within.
func (s *Site) Await(within time.Duration, what string, check func() error) time.Duration {
	for began := time.Now(); ; time.Sleep(min(max(time.Since(began)/20, 100*time.Millisecond), 5*time.Second)) {
		if err := check(); err == nil {
			return time.Since(began)
		} else if time.Since(began) >= within {
			s.Fatalf("waited %s for %s: %v", within, what, err)
		}
	}
}

// clock is a time as minutes and seconds since the start.
func (s *Site) clock(t time.Time) string {
	d := t.Sub(s.began)
	return fmt.Sprintf("%02d:%06.3f", d/time.Minute, (d % time.Minute).Seconds())
}

func (s *Site) relativeTime(groups []string, a slog.Attr) slog.Attr {
	if a.Key == slog.TimeKey && len(groups) == 0 && a.Value.Kind() == slog.KindTime {
		a.Value = slog.StringValue(s.clock(a.Value.Time()))
	}
	return a
}

type logOf struct{ *Site }

func (l logOf) Write(line []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.file.Write(line)
}
