package monitor

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/rundigitalplatform/rookery/admin/adminapi"
	"github.com/rundigitalplatform/rookery/admin/status"
	"github.com/rundigitalplatform/rookery/api/adminwire"
	"github.com/rundigitalplatform/rookery/internal/printable"
)

const (
	// defaultPatience is that of a problem that names none.
	defaultPatience = 30 * time.Second
	// linger is how long a problem has to be gone before it has ended: one that is back by then is the same one.
	linger = 10 * time.Second
	// longestWait is how much later than usual a problem is raised in a site that never settles.
	longestWait = 10 * time.Minute
	// bootTime is how long a machine that has come back may take to be as before.
	bootTime = 2 * time.Minute
	// noticeTime is how long a daemon that has just started may take to find again what was wrong before.
	noticeTime = 30 * time.Second
	// endingTime is how long a remark says that a peer is back.
	endingTime = time.Hour
	// maxText bounds what a problem says, in bytes: pods and users write most of it.
	maxText = 1000
)

// sight is what one look at the site has found.
type sight struct {
	now    time.Duration // by a clock that nobody sets
	wall   time.Time
	found  []adminwire.Problem
	quorum bool
	judge  string
	roster []adminapi.PeerInfo
	// peers are all that have a record. It has 0 for one that has not reported, else how long ago its daemon came back.
	peers map[string]time.Duration
}

// tracker follows problems from one look to the next. It does no I/O and reads no clock.
type tracker map[string]*tracked

type tracked struct {
	adminwire.Problem
	first, last time.Duration // when it was found
	mild        time.Duration // when it was last found not to be critical
	raised      bool          // it has lasted for its patience, and alerts know of it
}

// trackerOf goes on from the verdict of another peer, or of an earlier daemon.
func trackerOf(v verdict, now time.Duration) tracker {
	t := tracker{}
	for _, p := range v.Problems {
		t[p.ID] = &tracked{Problem: p, first: now - max(v.At.Sub(p.Since), 0), last: now, mild: now, raised: raised(p)}
	}
	return t
}

// raised tells whether a problem of a verdict is one for alerts and for the history.
func raised(p adminwire.Problem) bool { return !p.Pending && p.Severity != adminwire.Remark }

// see takes a look in, and returns the problems that are to be shown, the gravest first. Those that were raised and are
// not found any more stay for a while, with Ended set.
func (t tracker) see(s sight) (all []adminwire.Problem) {
	found := map[string]bool{}
	for _, p := range s.found {
		if p = complete(p); !found[p.ID] {
			found[p.ID] = true
			t.note(p, s)
		}
	}
	for id, e := range t {
		// A failure that has hit applications is told, also if it ends while its alert waits for the outcome.
		e.raised = e.raised || !found[id] && e.Displaced > 0 && e.last-e.first >= defaultPatience
		switch {
		case found[id]:
		case e.Ends != "" && s.now-e.first < endingTime && !found[e.Ends] && !found[adminwire.PeerID(e.Object.Name, adminwire.Away)]:
		case e.raised && (e.Ended.IsZero() || s.blind(id)):
			e.Ended, e.last = s.wall, s.now
			if end := status.Ending(e.Problem, s.roster); end.ID != "" && t[end.ID] == nil {
				t.note(complete(end), s)
			}
		case !e.raised || s.now-e.last >= linger:
			delete(t, id)
		}
	}
	t.blame(s)
	t.raise(s)
	for _, e := range t {
		if p, shown := e.shown(s.now); shown {
			all = append(all, p)
		}
	}
	slices.SortFunc(all, graver)
	return all
}

// complete fills in the defaults of a problem, and bounds it.
func complete(p adminwire.Problem) adminwire.Problem {
	p.What, p.Story = printable.Cut(p.What, maxText), printable.Cut(p.Story, maxText)
	p.Redacted = printable.Cut(p.Redacted, maxText)
	p.ID, p.Severity, p.Patience = cmp.Or(p.ID, p.What), cmp.Or(p.Severity, adminwire.Warning), cmp.Or(p.Patience, defaultPatience)
	return p.WithObject()
}

func (t tracker) note(p adminwire.Problem, s sight) {
	e := t[p.ID]
	if e == nil {
		e = &tracked{Problem: adminwire.Problem{Since: s.wall}, first: s.now}
		t[p.ID] = e
	}
	if p.Severity != adminwire.Critical {
		e.mild = s.now
	} else if e.raised && e.Severity == adminwire.Warning && p.Early != "" && s.now-e.mild < p.Patience {
		p.Severity = adminwire.Warning // what is usual while pods start, as after an undo, needs its patience here too
	}
	p.Since, p.Displaced = e.Since, max(p.Displaced, e.Displaced)
	e.Problem, e.last = p, s.now
	e.raised = e.raised && p.Severity != adminwire.Remark
}

// blame puts under the story of a failed peer what the peers report of themselves, which [status.Incidents] does not see.
func (t tracker) blame(s sight) {
	for peer := range s.peers {
		of := adminwire.PeerID(peer, "")
		if quorum, fenced := t[adminwire.QuorumID], t[of+"fenced"]; quorum != nil && quorum.Story != "" && fenced != nil {
			fenced.Cause = quorum.ID
		}
		if unfit := t[of+adminwire.Unfit]; unfit != nil && unfit.Story != "" {
			own := []string{of + "fenced", of + "node", of + "report", "alerts/file/" + peer}
			for id, e := range t {
				if slices.Contains(own, id) || strings.HasPrefix(id, of+"trial/") {
					e.Cause = unfit.ID
				}
			}
		}
		if away := t[of+adminwire.Away]; away != nil && away.Story != "" && t["backup/on/"+peer] != nil {
			for _, id := range []string{"backup/on/" + peer, "backup/schedule"} {
				if t[id] != nil {
					t[id].Cause = away.ID
				}
			}
		}
	}
}

// raise raises the problems whose patience is over. While a machine is away for what may be a reboot, or has just come
// back, much else is amiss that follows from it, and that waits.
func (t tracker) raise(s sight) {
	unsettled := false
	for _, since := range s.peers {
		unsettled = unsettled || since > 0 && since < bootTime
	}
	for id, e := range t {
		unsettled = unsettled || absence(id) && !e.raised
	}
	for id, e := range t {
		waits := unsettled
		if absence(id) {
			waits = s.peers[s.judge] < bootTime // the whole site may be booting
		}
		if cause := t[e.Cause]; cause != nil && !cause.raised { // a consequence is not told before its cause
			waits = waits || s.now-cause.first < cause.Patience
		}
		over := s.now - e.first - e.Patience
		e.raised = e.raised || e.Severity != adminwire.Remark && over >= 0 && (!waits || over >= longestWait)
	}
}

// absence tells whether a problem is that machines do not answer.
func absence(id string) bool {
	return id == adminwire.QuorumID || strings.HasPrefix(id, "peer/") && strings.HasSuffix(id, "/"+adminwire.Away)
}

// blind tells whether a problem could be there without having been found: then it has not ended.
func (s sight) blind(id string) bool {
	if absence(id) {
		return false
	}
	for peer, since := range s.peers {
		if since < noticeTime && (peer == s.judge || strings.HasPrefix(id, adminwire.PeerID(peer, ""))) {
			return true
		}
	}
	return !s.quorum
}

// shown is the problem as a verdict has it; false while it is hidden.
func (e *tracked) shown(now time.Duration) (adminwire.Problem, bool) {
	p, early := e.Problem, !e.raised && now-e.first < e.Patience
	if early && e.Early == adminwire.Remark {
		p.Severity = adminwire.Remark
	}
	p.Pending, p.Patience, p.Early = !e.raised && p.Severity != adminwire.Remark, 0, ""
	return p, !early || e.Early != adminwire.Hidden
}

// due is how long it is until time alone changes a problem; zero: it does not.
func (t tracker) due(now time.Duration) (next time.Duration) {
	for _, e := range t {
		left := e.first + e.Patience - now
		if !e.Ended.IsZero() {
			left = e.last + linger - now
		} else if e.raised || e.Severity == adminwire.Remark {
			continue
		}
		if left > 0 && (next == 0 || left < next) {
			next = left
		}
	}
	return next
}

// graver orders problems: causes before what follows from them, and otherwise by severity.
func graver(a, b adminwire.Problem) int {
	rank := func(p adminwire.Problem) int {
		ofPeer := func(part string) bool { return strings.HasPrefix(p.ID, "peer/") && strings.HasSuffix(p.ID, "/"+part) }
		switch {
		case ofPeer(adminwire.Unfit) && p.Severity == adminwire.Critical:
			return -3
		case absence(p.ID), ofPeer("forwarding"), ofPeer("diverged"):
			return -2
		case p.Severity == adminwire.Remark:
		case strings.HasPrefix(p.ID, "link/"), strings.Contains(p.ID, "/damaged/"), ofPeer("podman"), ofPeer("memorypressure"):
			return -1
		}
		return 0
	}
	severity := func(p adminwire.Problem) int {
		return slices.Index([]string{adminwire.Critical, adminwire.Warning, adminwire.Remark}, p.Severity)
	}
	return cmp.Or(cmp.Compare(rank(a), rank(b)), cmp.Compare(severity(a), severity(b)), cmp.Compare(a.ID, b.ID))
}
