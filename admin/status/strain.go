package status

import (
	"fmt"
	"path/filepath"
	"time"

	"github.com/rundigitalplatform/rookery/api/adminwire"
	"github.com/rundigitalplatform/rookery/raftstore"
)

const (
	// damageShown is for how long after a start it is told what was mended at it.
	damageShown = 24 * time.Hour
	// refusalsShown is for how long a client is named that has asked too much.
	refusalsShown = time.Minute
	// farBehind is more log entries than a busy cluster makes between two probes of gossip.
	farBehind = 2048
)

// Strain is what the peer copes with by itself, for now.
type Strain struct {
	Running  time.Duration     // since the daemon's start
	Mended   []string          // files that were put back then
	Repair   *raftstore.Repair // of the state, then; nil: none
	Refusals Refusals
}

// Refusals are as package apiserver counts them.
type Refusals struct {
	Requests, Events, Delayed uint64
	Last                      time.Time
	User, From                string
}

func (f Facts) damage() (all []adminwire.Problem) {
	if f.Strain.Running > damageShown {
		return nil
	}
	say := func(path, what string) {
		all = append(all, f.own("damage/"+filepath.Base(path), adminwire.Warning, fmt.Sprintf("on %s, %s %s", f.Status.Peer, path, what),
			"check `dmesg` for disk errors, and replace the disk if this recurs. This warning ends after a day, "+
				"or when rookery restarts"))
	}
	for _, path := range f.Strain.Mended {
		say(path, "was damaged, and was restored from its spare copy")
	}
	switch r := f.Strain.Repair; {
	case r == nil:
	case r.Fetched:
		say(r.Damage.Path, fmt.Sprintf("was damaged (%v), and the state was fetched from the leader", r.Damage.Cause))
	default:
		say(r.Damage.Path, fmt.Sprintf("was damaged (%v): the last change before it stopped may be missing", r.Damage.Cause))
	}
	return all
}

func (f Facts) load() (all []adminwire.Problem) {
	if r := f.Strain.Refusals; !r.Last.IsZero() && f.Now.Sub(r.Last) < refusalsShown {
		all = append(all, adminwire.Problem{
			ID: adminwire.PeerID(f.Status.Peer, "load"), Patience: busyTime,
			What: fmt.Sprintf("peer %s is overloaded: it has delayed %d requests, and refused %d requests and %d events, the last from %q at %s",
				f.Status.Peer, r.Delayed, r.Requests, r.Events, r.User, r.From),
			Do: "stop or slow down that client; other clients are still served",
		})
	}
	return all
}

func (f Facts) lagging() (all []adminwire.Problem) {
	for _, peer := range f.Status.Peers {
		if behind := f.Others[peer.Name].Behind; behind > farBehind {
			all = append(all, adminwire.Problem{
				ID: adminwire.PeerID(peer.Name, "lag"), Patience: busyTime,
				What: fmt.Sprintf("peer %s is %d log entries behind %s", peer.Name, behind, f.Status.Peer),
				Do:   "if this lasts, check it for a slow disk or network link",
			})
		}
	}
	return all
}
