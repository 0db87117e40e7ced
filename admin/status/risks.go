package status

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	corelisters "k8s.io/client-go/listers/core/v1"

	"github.com/rundigitalplatform/rookery/admin/adminapi"
	"github.com/rundigitalplatform/rookery/api/adminwire"
	"github.com/rundigitalplatform/rookery/api/alias"
	"github.com/rundigitalplatform/rookery/volume"
)

// Survival says whether everything would survive the loss of any one machine. Of workloads and replicated volumes it
// believes the problems and remarks of s, which are there from the first look on, whatever their patience. local are
// the risks of [LocalVolumes] and [VolumesOfTwo].
func Survival(s adminapi.Status, local []adminapi.Risk) adminapi.Survival {
	var machines, away []string
	for _, peer := range s.Peers {
		switch {
		case peer.State == adminapi.Joining && !peer.Off:
		case !works(peer) || peer.Off:
			away = append(away, peer.Name)
		case !peer.Witness:
			machines = append(machines, peer.Name)
		}
	}
	how := absence(s.Peers)
	switch {
	case !s.Quorum && LeftBehind(s) == "":
		return total("", "There is no quorum: if a machine is lost now, nothing moves to another one.")
	case len(machines) == 0 && len(away) > 0:
		return total("", "No machine can do all its work: nothing would move to another one.")
	case len(machines) == 1 && len(s.Peers) == 1:
		return total(machines[0], "This site is one machine: nothing would survive its loss.")
	case len(machines) == 1:
		return total(machines[0], sentence(away, how, "only "+machines[0]+" runs pods: nothing would survive its loss"))
	}
	local = slices.DeleteFunc(slices.Clone(local), func(r adminapi.Risk) bool { // it is lost already, which is a problem
		return r.Peer != "" && !slices.ContainsFunc(s.Peers, func(peer adminapi.PeerInfo) bool { return peer.Name == r.Peer })
	})
	risks := slices.Concat(quorumRisks(s.Peers), problemRisks(slices.Concat(s.Problems, s.Remarks)), local)
	if len(risks) > 0 {
		told := slices.DeleteFunc(slices.Clone(risks), func(r adminapi.Risk) bool { return slices.Contains(away, r.Peer) })
		if len(told) == 0 { // else the next loss is the news: what is on a peer that is away has its problems
			told = risks
		}
		return adminapi.Survival{Summary: sentence(away, how, summary(told)), Risks: risks}
	}
	clause := "everything would survive the loss of any one machine"
	if len(away) > 0 {
		clause = "all that runs would survive the loss of one more machine"
	}
	return adminapi.Survival{Survives: true, Summary: sentence(away, how, clause), Risks: []adminapi.Risk{}}
}

// AddressNote is [adminapi.Survival.Note].
func AddressNote(s adminapi.Status) string {
	machines := 0
	for _, peer := range s.Peers {
		if !peer.Witness && works(peer) {
			machines++
		}
	}
	if machines < 2 {
		return ""
	}
	if len(s.Addresses) == 0 {
		return "A machine's address would not survive its loss. Give the site its own: " +
			"`rookery settings set site-address=ADDRESS`."
	}
	for _, a := range s.Addresses {
		if a.Holder != "" && len(a.Standby) == 0 {
			return fmt.Sprintf("The address %s would not survive the loss of %s: no other peer on its LAN has that site-address.",
				a.Address, a.Holder)
		}
	}
	for _, a := range SoundStandbys(s) {
		if a.Holder != "" && len(a.Standby) == 0 {
			return fmt.Sprintf("The address %s may not survive the loss of %s: no other peer gets an answer on its LAN.",
				a.Address, a.Holder)
		}
	}
	return ""
}

// total is the answer where one risk is that of everything.
func total(peer, summary string) adminapi.Survival {
	return adminapi.Survival{Summary: summary, Risks: []adminapi.Risk{{Peer: peer, What: summary}}}
}

// quorumRisks are the living voters, if there is none to spare.
func quorumRisks(peers []adminapi.PeerInfo) (all []adminapi.Risk) {
	voters, living := 0, []string{}
	for _, peer := range peers {
		if peer.Role == adminapi.Leader || peer.Role == adminapi.Voter {
			if voters++; works(peer) {
				living = append(living, peer.Name)
			}
		}
	}
	if len(living)-1 > voters/2 {
		return nil
	}
	for _, name := range living {
		all = append(all, adminapi.Risk{
			Peer: name, What: "without " + name + " there would be no quorum: nothing could be changed, and no pod would move",
		})
	}
	return all
}

func problemRisks(problems []adminwire.Problem) (all []adminapi.Risk) {
	for _, p := range problems {
		if p.LostWith != "" || unknown(p) {
			all = append(all, adminapi.Risk{Peer: p.LostWith, What: p.What, Object: p.Object})
		}
	}
	return all
}

// unknown tells whether a problem leaves open what would survive: facts are missing, or an earlier version has found it.
func unknown(p adminwire.Problem) bool {
	silent := strings.HasPrefix(p.ID, "volumes/") && strings.HasSuffix(p.ID, "/silent")
	earlier := strings.Count(p.ID, "/") == 3 && strings.HasSuffix(p.ID, "/survival")
	return silent || earlier || p.ID == "cluster/volumes" || p.ID == "cluster/objects"
}

// LocalVolumes are the claims whose files are on one machine only. That is as they ask, and so no problem. Those that
// end with their pod do not count.
func LocalVolumes(pvs []*corev1.PersistentVolume, claims corelisters.PersistentVolumeClaimLister) []adminapi.Risk {
	return volumeRisks(pvs, claims, volume.KindLocal, "%s is local: only %s has its files")
}

// VolumesOfTwo are the further risks of a site of two peers, which promotes no copy by itself: its replicated volumes.
func VolumesOfTwo(pvs []*corev1.PersistentVolume, claims corelisters.PersistentVolumeClaimLister) []adminapi.Risk {
	return volumeRisks(pvs, claims, volume.KindReplicated,
		"%s would need `rookery volumes promote` if %s failed: two peers without a witness have no automatic failover")
}

// volumeRisks has a risk for each claim with a volume of that kind. what is a format for the claim and its peer.
func volumeRisks(pvs []*corev1.PersistentVolume, claims corelisters.PersistentVolumeClaimLister, kind, what string) (
	all []adminapi.Risk) {
	for _, pv := range pvs {
		claim, home := volume.ClaimOf(pv, claims), volume.Home(pv)
		if claim == nil || claim.Spec.VolumeName != pv.Name || claim.DeletionTimestamp != nil ||
			home == "" || volume.Kind(pv) != kind {
			continue
		}
		if owner := metav1.GetControllerOfNoCopy(claim); owner == nil || owner.Kind != "Pod" {
			all = append(all, adminapi.Risk{
				Peer: home, Object: objectOf("PersistentVolumeClaim", claim),
				What: fmt.Sprintf(what, alias.Called(claim), home),
			})
		}
	}
	slices.SortFunc(all, func(a, b adminapi.Risk) int { return cmp.Compare(a.What, b.What) })
	return all
}

// summary says what would not survive, and the loss of which machines.
func summary(risks []adminapi.Risk) string {
	var quorum bool
	var peers, subjects []string
	objects := map[string]map[adminwire.Object]bool{"application": {}, "volume": {}, "snapshot": {}}
	for _, r := range risks {
		if r.Peer == "" {
			continue
		}
		if peers = append(peers, r.Peer); r.Object == (adminwire.Object{}) {
			quorum = true
		} else {
			objects[nounOf(r.Object)][r.Object] = true
		}
	}
	if len(peers) == 0 {
		return "it is not known whether everything would survive the loss of a machine"
	}
	if quorum {
		subjects = append(subjects, "the quorum")
	}
	for _, noun := range []string{"application", "volume"} {
		var least string
		if quorum && noun == "application" { // without a quorum others fail too, since no pod moves
			least = "at least "
		}
		if n := len(objects[noun]); n == 1 {
			subjects = append(subjects, least+"1 "+noun)
		} else if n > 1 {
			subjects = append(subjects, fmt.Sprintf("%s%d %ss", least, n, noun))
		}
	}
	if len(objects["snapshot"]) > 0 { // one problem stands for many
		subjects = append(subjects, "snapshots")
	}
	slices.Sort(peers)
	if peers = slices.Compact(peers); len(peers) > 3 {
		peers = append(peers[:2], fmt.Sprintf("one of %d other machines", len(peers)-2))
	}
	return joined(subjects, "and") + " would not survive the loss of " + joined(peers, "or")
}

func nounOf(o adminwire.Object) string {
	switch o.Kind {
	case "PersistentVolumeClaim", "PersistentVolume":
		return "volume"
	case "VolumeSnapshot":
		return "snapshot"
	}
	return "application"
}

// sentence completes a clause, and says first who is away, and how.
func sentence(away []string, how, clause string) string {
	switch len(away) {
	case 0:
		return strings.ToUpper(clause[:1]) + clause[1:] + "."
	case 1:
		return "While " + away[0] + " is " + how + ", " + clause + "."
	}
	return fmt.Sprintf("While %d machines are %s, %s.", len(away), how, clause)
}

func joined(words []string, last string) string {
	if n := len(words); n > 1 {
		return strings.Join(words[:n-1], ", ") + " " + last + " " + words[n-1]
	}
	return strings.Join(words, "")
}
