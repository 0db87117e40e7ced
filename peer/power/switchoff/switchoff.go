// Package switchoff lets machines be switched off on purpose. It says what would stop with them, records the user's
// word once they are drained, and ends it when they return. Package cluster/voters moves their votes.
package switchoff

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"

	"github.com/rundigitalplatform/rookery/admin/adminapi"
	"github.com/rundigitalplatform/rookery/api/adminwire"
	"github.com/rundigitalplatform/rookery/api/reply"
	"github.com/rundigitalplatform/rookery/cluster"
	"github.com/rundigitalplatform/rookery/cluster/voters"
	"github.com/rundigitalplatform/rookery/internal/backoff"
)

// votesTime is enough to replace a voter that has just died, and for several elections.
const votesTime = 45 * time.Second

// Site is the cluster as this peer sees it. All fields are required.
type Site struct {
	Registry   *cluster.Registry
	Peers      func() []adminapi.PeerInfo
	API        kubernetes.Interface
	NeedsLease func(*corev1.Pod) bool
	// Stopping tells whether this daemon or its machine has begun to stop.
	Stopping func() bool
	Do       func(peer string, req *http.Request) (*http.Response, error)
}

// Register adds the routes to mux.
func (s Site) Register(mux *http.ServeMux) {
	s.registerDown(mux)
	mux.Handle("GET /rookery/v1/outage", reply.Answer(func(r *http.Request) (any, error) {
		return s.outage(r.Context(), r.URL.Query()["peer"], nil, r.URL.Query().Has("cordoned"))
	}))
	mux.Handle("POST /rookery/v1/off", reply.Answer(func(r *http.Request) (any, error) {
		var request adminwire.SwitchOff
		if err := reply.Read(r, &request); err != nil {
			return nil, err
		}
		return s.switchOff(r.Context(), request)
	}))
}

// switchOff returns when the peers have no vote.
func (s Site) switchOff(ctx context.Context, request adminwire.SwitchOff) (done adminwire.SwitchedOff, err error) {
	if err := canSpare(s.Peers(), request.Peers); err != nil {
		return done, reply.Errorf(http.StatusConflict, "%w", err)
	}
	if request.DryRun {
		return done, nil
	}
	for _, name := range request.Peers {
		node, err := s.API.CoreV1().Nodes().Get(ctx, name, metav1.GetOptions{})
		if err != nil {
			return done, err
		}
		if !node.Spec.Unschedulable {
			return done, reply.Errorf(http.StatusConflict, "%s is not cordoned: drain it first", name)
		}
	}
	done.Voters, err = s.takeVotes(ctx, request.Peers)
	return done, err
}

// takeVotes returns the voters that are left. Raft shows a configuration before it is committed, so one counts only if
// it is the same before and after a write.
func (s Site) takeVotes(ctx context.Context, names []string) ([]string, error) {
	ctx, cancel := context.WithTimeout(ctx, votesTime)
	defer cancel()
	var failure error // an election fails a write
	for marked := false; ; {
		before, settled := votersWithout(s.Peers(), names)
		if !marked || settled {
			failure = s.Registry.SwitchOff(ctx, names...)
			after, _ := votersWithout(s.Peers(), names)
			if marked && failure == nil && slices.Equal(before, after) {
				return after, nil
			}
			marked = marked || failure == nil
		}
		if !backoff.Sleep(ctx, 100*time.Millisecond) {
			return nil, errors.Join(failure, fmt.Errorf("the voters are still %s: see `rookery status`, and try again",
				strings.Join(before, ", ")))
		}
	}
}

// votersWithout returns the voters. settled: none of them is named, and they are no more than is wanted.
func votersWithout(peers []adminapi.PeerInfo, names []string) (all []string, settled bool) {
	on, named := 0, false
	for _, p := range peers {
		if !p.Off {
			on++
		}
		if votes(p) {
			all, named = append(all, p.Name), named || slices.Contains(names, p.Name)
		}
	}
	return all, !named && len(all) <= voters.Wanted(on)
}

func votes(p adminapi.PeerInfo) bool { return p.Role == adminapi.Leader || p.Role == adminapi.Voter }

func answers(p adminapi.PeerInfo) bool {
	return p.State == adminapi.Alive || p.State == adminapi.Suspect
}

// canSpare says why the site would not work without some peers, even if they had no vote.
func canSpare(peers []adminapi.PeerInfo, names []string) error {
	if len(names) == 0 {
		return errors.New("no peer is named")
	}
	if err := allKnown(peers, names); err != nil {
		return err
	}
	var failed []string
	working, runsPods := 0, false
	for _, p := range peers {
		switch {
		case p.Off || slices.Contains(names, p.Name):
		case !answers(p) || p.DiskFull || p.Fault.Ability != "" && !p.Fault.Over:
			failed = append(failed, p.Name)
		default:
			working, runsPods = working+1, runsPods || !p.Witness
		}
	}
	switch {
	case !runsPods:
		return errors.New("no healthy peer would be left to run pods; to stop the whole site, just shut its machines down")
	case 2*working <= voters.Wanted(working+len(failed)):
		return fmt.Errorf("the other peers would have no quorum: bring back or repair %s, or name these too",
			strings.Join(failed, " and "))
	}
	return nil
}

func allKnown(peers []adminapi.PeerInfo, names []string) error {
	for _, name := range names {
		if !slices.ContainsFunc(peers, func(p adminapi.PeerInfo) bool { return p.Name == name }) {
			return fmt.Errorf("there is no peer %q: see `rookery peers`", name)
		}
	}
	return nil
}
