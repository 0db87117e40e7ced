package status

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/admin/adminapi"
	"github.com/rundigitalplatform/rookery/api/adminwire"
	"github.com/rundigitalplatform/rookery/internal/host/fitness"
	"github.com/rundigitalplatform/rookery/volume"
)

// Snapshot is the site's pods and volumes at one moment.
type Snapshot struct {
	Pods    []*corev1.Pod
	Volumes []*corev1.PersistentVolume
	Copies  CopyTimes // of the peer that the snapshot is kept for
}

// CopyTimes say when the copies of one peer's volumes last had all writes, by volume and by the copy's peer. A volume
// that does not change gets no new snapshot, so only its primary knows.
type CopyTimes map[string]map[string]time.Time

// LastWorking has, by peer, the site as it was when that peer was last seen working. The pods of a lost peer are
// deleted, so nothing else says what ran there.
type LastWorking map[string]Snapshot

// With returns a copy that has the site as it is now for the peers that work.
func (l LastWorking) With(peers []adminapi.PeerInfo, now Snapshot) LastWorking {
	next := LastWorking{}
	for _, peer := range peers {
		if next[peer.Name] = l[peer.Name]; works(peer) {
			next[peer.Name] = now
		}
	}
	return next
}

// WithCopies returns a copy that has what each peer last reported of the copies of its volumes.
func (l LastWorking) WithCopies(byPrimary map[string]CopyTimes) LastWorking {
	next := LastWorking{}
	for peer, s := range l {
		s.Copies = byPrimary[peer]
		next[peer] = s
	}
	return next
}

// Incidents returns the problems with a Story for each peer that is down or unfit, and with a Cause for what follows
// from that. The objects have to be complete and current, which takes a quorum. Of a peer that before lacks, it is not
// said what has moved.
func Incidents(found []adminwire.Problem, peers []adminapi.PeerInfo, o Objects, before LastWorking) []adminwire.Problem {
	found = slices.Clone(found)
	for _, peer := range peers {
		id, opening := openingOf(peer)
		at := slices.IndexFunc(found, func(p adminwire.Problem) bool { return p.ID == id })
		if id == "" || at < 0 {
			continue
		}
		in := incident{peer: peer, peers: peers, now: o, before: before[peer.Name]}
		apps, announced := in.applications(), found[at].Patience == rebootTime
		if announced {
			opening += " It has stopped in order."
		}
		found[at].Story = opening + outcome(apps) + in.outlook()
		for _, app := range apps {
			if len(app.movedTo) > 0 {
				found[at].Moved++
			}
			if app.displaced && !announced {
				found[at].Displaced++
			}
			if app.displaced && app.state == starting { // the alert waits for the outcome of a failover
				found[at].Patience = max(found[at].Patience, busyTime)
			} else if app.displaced && app.state != running {
				found[at].Patience = max(found[at].Patience, settleTime)
			}
		}
		follows := in.consequences(apps)
		for i, p := range found {
			if i != at && follows[p.ID] {
				found[i].Cause = id
			}
		}
	}
	return found
}

// openingOf is the ID of the problem that tells a peer's story, and the first sentence; empty: it has none.
func openingOf(peer adminapi.PeerInfo) (id, text string) {
	cause, _, _ := strings.Cut(peer.Fault.Cause, ": ") // an error's text would push the outcome off the screen
	switch down := peer.State == adminapi.Dead || peer.State == adminapi.Left; {
	case peer.Restarting:
	case down && peer.Fault.Ability != "":
		return adminwire.PeerID(peer.Name, adminwire.Unfit), fmt.Sprintf("%s is down; before that, %s.", peer.Name, cause)
	case down:
		return adminwire.PeerID(peer.Name, adminwire.Away), peer.Name + " is down."
	case peer.Fitness == fitness.Unfit:
		return adminwire.PeerID(peer.Name, adminwire.Unfit), fmt.Sprintf("%s cannot do its work: %s.", peer.Name, cause)
	}
	return "", ""
}

// Ending is the remark that closes the story of a problem which has ended. It is zero for other problems, and while
// the peer is neither well nor removed.
func Ending(p adminwire.Problem, peers []adminapi.PeerInfo) adminwire.Problem {
	remark := func(id, what string) adminwire.Problem {
		return adminwire.Problem{
			ID: id, Severity: adminwire.Remark, Ends: p.ID, What: what + " after " + roughly(p.Ended.Sub(p.Since)) + ".",
			Do: "nothing: that was at " + p.Ended.UTC().Format("15:04 UTC") + "; `rookery problems` lists what happened",
		}
	}
	if p.ID == adminwire.QuorumID {
		return remark("cluster/back", "The quorum is back")
	}
	name, _, _ := strings.Cut(strings.TrimPrefix(p.ID, "peer/"), "/")
	if p.ID == adminwire.PeerID(name, adminwire.Away) && len(peers) > 0 &&
		!slices.ContainsFunc(peers, func(peer adminapi.PeerInfo) bool { return peer.Name == name }) {
		return remark(adminwire.PeerID(name, "removed"), name+" has been removed from the cluster")
	}
	for _, peer := range peers {
		switch {
		case p.ID == adminwire.PeerID(peer.Name, adminwire.Away) && peer.State == adminapi.Alive:
			return remark(adminwire.PeerID(peer.Name, "back"), peer.Name+" is back")
		case p.ID == adminwire.PeerID(peer.Name, adminwire.Unfit) && works(peer):
			return remark(adminwire.PeerID(peer.Name, "fit"), peer.Name+" works again")
		}
	}
	return adminwire.Problem{}
}

func roughly(d time.Duration) string {
	switch {
	case d <= 2*time.Minute:
		return fmt.Sprintf("%.0f s", max(math.Ceil(d.Seconds()), 1))
	case d <= 2*time.Hour:
		return fmt.Sprintf("%.0f min", d.Minutes())
	}
	return fmt.Sprintf("%.0f h", d.Hours())
}

// incident is the failure of one peer.
type incident struct {
	peer   adminapi.PeerInfo
	peers  []adminapi.PeerInfo
	now    Objects
	before Snapshot
	fenced func(*corev1.Pod) bool // nil: no pod is stopped for the lack of a quorum
}

// outcome is the sentence about the applications.
func outcome(apps []application) string {
	with := func(is func(application) bool) []application {
		return slices.DeleteFunc(slices.Clone(apps), func(a application) bool { return !is(a) })
	}
	var clauses []string
	switch run := len(with(func(a application) bool { return a.state == running })); {
	case len(apps) == 0:
		return ""
	case run == 0:
		clauses = []string{"No application is known to run"}
	case len(apps) == 1:
		clauses = []string{"The one application runs"}
	case run == 2 && len(apps) == 2:
		clauses = []string{"Both applications run"}
	case run == len(apps):
		clauses = []string{fmt.Sprintf("All %d applications run", run)}
	default:
		clauses = []string{fmt.Sprintf("%d of %d applications %s", run, len(apps), plural(run, "runs", "run"))}
	}
	for _, state := range []string{stopped, fenced, stranded, starting} {
		if some := with(func(a application) bool { return a.state == state }); len(some) > 0 {
			clauses = append(clauses, names(some)+plural(len(some), " is ", " are ")+state)
		}
	}
	for rest := with(func(a application) bool { return len(a.movedTo) > 0 }); len(rest) > 0; {
		first := rest[0]
		alike := func(a application) bool {
			return slices.Equal(a.movedTo, first.movedTo) && a.copied.IsZero() == first.copied.IsZero()
		}
		clauses, rest = append(clauses, moved(with(alike))), slices.DeleteFunc(rest, alike)
	}
	return " " + strings.Join(clauses, "; ") + "."
}

// moved is the clause about applications that went to the same peers, all or none of them with copies of volumes.
func moved(apps []application) string {
	var lost time.Duration
	oldest, ordered := apps[0].copied, true
	for _, a := range apps {
		lost, ordered = max(lost, a.ready.Sub(a.copied)), ordered && a.ready.After(a.copied)
		if a.copied.Before(oldest) {
			oldest = a.copied
		}
	}
	text := names(apps) + " moved to " + few(apps[0].movedTo)
	switch {
	case oldest.IsZero():
		return text
	case ordered && lost <= 2*time.Minute:
		return text + " and lost at most " + roughly(lost) + " of writes"
	}
	// Nothing was written for most of a long outage, so its length would overstate the loss.
	return text + " and lost at most the writes after " + oldest.UTC().Format("2006-01-02 15:04:05 UTC")
}

func names(apps []application) string {
	var all []string
	for _, a := range apps {
		all = append(all, a.title)
	}
	return few(all)
}

func few(words []string) string {
	if len(words) > 4 {
		words = append(words[:3:3], fmt.Sprintf("%d more", len(words)-3))
	}
	return joined(words, "and")
}

func plural(n int, one, many string) string {
	if n == 1 {
		return one
	}
	return many
}

// outlook is the sentence about the next failure, if that would cost the quorum.
func (in incident) outlook() string {
	voters, failed := slices.Clone(in.peers), 0
	for i, peer := range voters {
		if !works(peer) {
			failed++
		}
		if peer.Fault.Ability != fitness.Disk { // it may still vote
			voters[i].Fault = fitness.Fault{}
		}
	}
	if len(quorumRisks(voters)) == 0 || len(in.peers) < 3 { // two peers never have one to spare
		return ""
	}
	until := "back"
	if in.peer.State == adminapi.Alive {
		until = "repaired"
	}
	return fmt.Sprintf(" Until %s is %s, %s failure would stop the site.", in.peer.Name, until, plural(failed, "a second", "another"))
}

// consequences are the IDs of the problems that follow from the failure, if they are found.
func (in incident) consequences(apps []application) map[string]bool {
	name := in.peer.Name
	ids := map[string]bool{adminwire.PeerID(name, adminwire.Away): true, "volumes/" + name + "/silent": true}
	for _, a := range apps {
		ids[strings.ToLower(a.kind)+"/"+a.namespace+"/"+a.name] = a.displaced
	}
	for _, pv := range slices.Concat(in.before.Volumes, in.now.Volumes) {
		if claim := pv.Spec.ClaimRef; claim != nil && (volume.Home(pv) == name || slices.Contains(volume.Copies(pv), name)) {
			ids["volume/"+claim.Namespace+"/"+claim.Name] = true
		}
	}
	return ids
}

// Standstill gives the problem of the lost quorum its Story, from the objects as they last were. needsLease tells of a
// pod that it is stopped without a quorum.
func Standstill(found []adminwire.Problem, s adminapi.Status, o Objects, needsLease func(*corev1.Pod) bool) {
	at := slices.IndexFunc(found, func(p adminwire.Problem) bool { return p.ID == adminwire.QuorumID })
	if at < 0 || len(s.Missing) == 0 || LeftBehind(s) != "" {
		return
	}
	peers := slices.Clone(s.Peers)
	for i, peer := range peers {
		if slices.Contains(s.Missing, peer.Name) { // gossip may not have missed it yet
			peers[i].State = adminapi.Dead
		}
	}
	apps := incident{peer: adminapi.PeerInfo{Name: s.Missing[0]}, peers: peers, now: o, fenced: needsLease}.applications()
	found[at].Story = fmt.Sprintf("%s %s not answer, so there is no quorum and nothing can be changed.%s",
		few(s.Missing), plural(len(s.Missing), "does", "do"), outcome(apps))
}

// WithoutQuorum puts the problems whose cure is a failover under the lost quorum, which has to be cured first.
func WithoutQuorum(found []adminwire.Problem) {
	for i, p := range found {
		if p.Failover {
			found[i].Cause, found[i].Cure, found[i].See = adminwire.QuorumID, adminwire.Cure{}, ""
			found[i].Do = "restore the quorum first: no volume fails over without one"
		}
	}
}

// WithoutRoom rewords the problems whose cure is a failover, while a leader records none for lack of room. An empty
// name changes nothing.
func WithoutRoom(found []adminwire.Problem, leader string) {
	for i, p := range found {
		if p.Failover && leader != "" {
			found[i].Cure, found[i].See = adminwire.Cure{}, ""
			found[i].What += ". No volume fails over while the disk of the leader " + leader + " is full"
			found[i].Do = "free space on " + leader + ", or bring the other peers back"
		}
	}
}
