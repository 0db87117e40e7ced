package lifecycle

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

// Health is what the primary of a volume says of it.
type Health struct {
	Lost    bool              `json:"lost,omitempty"`    // see [Lost]
	Newer   []string          `json:"newer,omitempty"`   // see [Newer]
	Broken  string            `json:"broken,omitempty"`  // why its store cannot be opened
	Failing string            `json:"failing,omitempty"` // why something cannot be done with the volume there
	Copies  map[string]string `json:"copies,omitempty"`  // why it cannot be copied, by peer
	Direct  Direct            `json:"direct,omitempty"`  // see [WhyDirect]
	// Lacking are the peers that say themselves that they have no copy. The primary does not know it.
	Lacking []string `json:"-"`
	// Shortfalls are what peers say themselves of the room that it lacks there, by peer.
	Shortfalls map[string]Shortfall `json:"-"`
	// Sending has how far its transfers are, by peer.
	Sending map[string]Progress `json:"-"`
	// Hidden has the bytes that the files of its live folder from before `up` take, by that folder's peer.
	Hidden map[string]int64 `json:"-"`
}

// Risk is something that a person has to know about a volume.
type Risk struct {
	Volume    string
	What, Do  string
	Waits     bool // no pod gets the volume until the primary is back, or a person has decided
	Alone     bool // no second peer that lives has it in sync
	FailsOver bool // a copy is about to take over by itself
	Stuck     bool // it is Alone, and no peer that is ready could take a copy
	// Direct is why it is not synchronous, if it stays so until a person acts or its pods stop.
	Direct Direct
	// Left is how long a volume that Waits does so at most, after an outage of the site; 0: there is no limit.
	Left time.Duration
}

// Risks are the volumes that wait, or would not survive the loss of their primary as their claims say. The view is as
// for [Lead]; health is by volume, of those whose primary has answered.
func Risks(v *View, health map[string]Health) (all []Risk) {
	p := newPlanner(v)
	for _, g := range p.groups() {
		for _, r := range g {
			if r.Importing && !r.Ending {
				all = append(all, Risk{Volume: r.Name, What: "has no files yet: it waits for an import",
					Do: "unless an import is running: run `rookery compose up` again, " +
						"or `rookery volumes import ARCHIVE " + r.Shown() + "`"})
			} else if r.Awaiting && !r.Ending {
				all = append(all, Risk{Volume: r.Name, What: "has no files yet: they are still in a backup",
					Do: "unless a restore is running: `rookery backup restore FILE --volumes`; or delete the claim"})
			}
			if _, member := p.Peers[r.Primary()]; r.Local && !member && !r.Ending && !r.Awaiting && r.Primary() != "" {
				all = append(all, Risk{Volume: r.Name, What: "has no files: it is local, and its peer " + r.Primary() + " was removed",
					Do: startOver})
			}
			if !r.Made || r.Local || r.Ending || r.Awaiting {
				continue
			}
			risk := p.waiting(g, r, health[r.Name])
			if risk.What == "" && r.Restore.Name != "" {
				risk = Risk{What: "is being restored, and no pod can mount it meanwhile",
					Do: "`rookery operations` says what that waits for. If it lists no restore, delete the pods that use the " +
						"claim, or remove the annotation rookery.io/volume-restore of its PersistentVolume"}
			}
			if withdrawn := r.Frozen && r.Wanted == 0; risk.What == "" && !withdrawn {
				risk = p.unsynchronous(g, p.exposed(g, r, health), health[r.Name].Direct)
			}
			if risk.What != "" {
				risk.Volume = r.Name
				all = append(all, risk)
			}
		}
	}
	return all
}

// waiting is the risk of a volume whose primary does not serve it.
func (p *planner) waiting(g group, r *Record, h Health) Risk {
	name := r.Primary()
	primary, member := p.Peers[name]
	promote := fmt.Sprintf("fail over to a copy with `rookery volumes promote %s`, which first shows what would be lost",
		r.Shown())
	what, do, left := "", "", p.awaits(g)
	switch {
	case !member:
		what, do = "its peer "+name+" was removed", promote
	case primary.Yielding && g.any((*Record).manual):
		return Risk{What: "stays on " + name + ", which cannot do its work; its pods may still write there", Waits: true,
			Do: "repair " + name + "; or turn it off, and then " + promote}
	case primary.Yielding:
		what, do = "its peer "+name+" cannot do its work", "repair "+name+"; or "+promote
	case !primary.Alive && len(r.Copies) > 0 && !slices.ContainsFunc(r.Copies, func(peer string) bool { return p.Peers[peer].Alive }):
		what, do = "its peer "+name+" is away", "bring "+name+" back first, and nothing is lost. If it is gone for good, bring "+
			strings.Join(r.Copies, " or ")+" back, whose copy may lack the last writes"
	case !primary.Alive:
		what, do = "its peer "+name+" is away", "bring "+name+" back, and nothing is lost; or "+promote
	case h.Broken != "" && h.Lost && left > 0 && !r.Frozen && !g.any((*Record).manual) && !g.unprotected() && len(r.InSync) > 0:
		return countdown(r, left, "its disk on "+name+" is missing", "mount that disk (`rookery pools` names it)")
	case h.Broken != "":
		return Risk{What: "waits: the volumes of " + name + " cannot be used: " + h.Broken,
			Do: "check the disk of " + name + " with `dmesg` and `rookery check`; or " + promote, Waits: true}
	case len(h.Newer) > 0:
		what, do = "the disk of "+name+" is older than the copy on "+strings.Join(h.Newer, " and "), promote
	case h.Lost:
		what, do = "its files on "+name+" are lost", promote+"; `rookery volumes kept` lists older data"
	default:
		return Risk{}
	}
	has := func(peer string) bool { return p.Peers[peer].Alive && !slices.Contains(h.Lacking, peer) }
	if r.Frozen && !slices.ContainsFunc(r.Copies, has) {
		return Risk{What: "cannot be used: no peer that answers has it", Do: "bring back a peer that had it; if there is none, delete it"}
	}
	if r.Frozen {
		return Risk{What: "has lost a copy: " + what, Do: "bring " + name + " back; else another peer gets it within ten minutes"}
	}
	why := ""
	if member && (!primary.Alive && left == 0 || g.any((*Record).manual) || g.unprotected()) {
		why = p.stays(g)
	}
	mayHave := func(peer string) bool { return !slices.Contains(h.Lacking, peer) }
	outdated := func(peer string) bool { return !g.inSync(peer) || len(h.Newer) > 0 && !slices.Contains(h.Newer, peer) }
	switch inSync := slices.DeleteFunc(g.copies(), outdated); {
	case why != "":
	case len(inSync) == 0 && !primary.Alive && len(r.History) == 1 && !slices.ContainsFunc(r.Copies, mayHave):
		why, do = "no other peer has a copy yet", startOver
		if member {
			do = "bring " + name + " back, and nothing is lost. If it is gone for good, " + do
		}
	case len(inSync) == 0 && slices.Contains(r.Stopped, name):
		why = "it was stopped before its last changes were copied"
	case len(inSync) == 0:
		why = "no copy is in sync"
	case !slices.ContainsFunc(inSync, func(peer string) bool { return p.Peers[peer].Alive }):
		why = "so is the copy on " + strings.Join(inSync, " and ")
		if !member || primary.Alive || primary.Yielding { // it is not merely away itself
			why = "the copy on " + strings.Join(inSync, " and ") + " is away"
			do = "bring " + strings.Join(inSync, " or ") + " back, whose copy is in sync; or " + do
		}
	case !slices.ContainsFunc(p.undamaged(g), g.inSync) && slices.ContainsFunc(p.undamaged(g), has):
		why = "the copy on " + strings.Join(slices.DeleteFunc(inSync, func(peer string) bool { return !g.damaged(peer) }), " and ") +
			" is damaged, while that on " + strings.Join(p.undamaged(g), " and ") + " is outdated"
	case left > 0 && primary.Yielding:
		return countdown(r, left, what, "repair "+name)
	case left > 0 && !primary.Alive:
		return countdown(r, left, what, "start "+name)
	default:
		return Risk{What: "is about to fail over: " + what, Do: "wait a few seconds; if this lasts, " + promote,
			Alone: true, FailsOver: true}
	}
	return Risk{What: "waits: " + what + ", and " + why, Do: do, Waits: true}
}

// startOver is the advice for a claim whose data is gone. A pod holds up its deletion.
const startOver = "remove the claim's pods (`rookery compose down`, or scale to 0) and delete the claim; " +
	"then create it again, or restore it from a backup"

// exposed is the risk of a volume that has fewer good copies than it could have.
func (p *planner) exposed(g group, r *Record, health map[string]Health) Risk {
	h, machines, good := health[r.Name], p.otherMachines(g), 0
	var why, away []string
	var sent *Record // another volume of the group, for whose transfer it waits
	for _, peer := range g.copies() {
		switch large := g.beingSent(peer, health); {
		case p.Peers[peer].Yielding:
			why = append(why, peer+" cannot do its work")
		case !p.Peers[peer].Alive:
			why, away = append(why, peer+" is away"), append(away, peer)
		case g.cramped(peer) && !g.inSync(peer):
			why = append(why, g.whyCramped(r, peer, health))
		case large != nil && large.Name != r.Name && !g.inSync(peer) && h.Copies[peer] == "":
			why, sent = append(why, whyHeldUp(r, large, peer, health)), large
		case h.Copies[peer] != "" && (r.Frozen || r.Unwatched || !g.inSync(peer)):
			why = append(why, "it cannot be copied to "+peer+": "+h.Copies[peer])
		case !g.inSync(peer) || slices.Contains(h.Lacking, peer):
			why = append(why, "the copy on "+peer+" has not caught up")
		default:
			good++
		}
	}
	if h.Failing != "" {
		why = append(why, h.Failing)
	}
	do := "check that the copy's peer is up and has free disk space; a large copy takes time, " +
		"and `rookery volumes` shows its progress"
	if len(away) > 0 && len(away) == len(why) {
		do = "bring " + strings.Join(away, " and ") + " back; else another peer, if there is one, gets a copy within ten minutes"
	}
	cramped := slices.DeleteFunc(g.copies(), func(peer string) bool { return !g.cramped(peer) })
	if sent != nil {
		do = "wait for that transfer: `rookery volumes` shows its progress" + apart(sent)
	} else if len(cramped) > 0 && len(g.copies())-len(cramped) >= g.wanted() {
		do = "wait while the copy moves to another peer: `rookery volumes` shows its progress"
	} else if len(cramped) > 0 {
		do = g.makeRoom(r, cramped, health)
	}
	if r.Pool != "" && len(cramped) > 0 {
		do += ". It is in the pool " + r.Pool + ": `rookery pools` shows which peers have that, and its room"
	}
	if pool := p.poolless(g); pool != "" {
		why = append(why, "too few peers have the pool "+pool+", which it or another volume of its pods is in")
		do = "mount that pool's disk where it has failed, or add it to another peer; `rookery pools` shows which have it"
	}
	switch text := strings.Join(why, "; "); {
	case good == 0 && machines > 0 && text == "":
		return Risk{What: "has no copy: no other peer is ready for one",
			Do: "start or uncordon another peer: `rookery get nodes` shows their state", Alone: true, Stuck: p.stuck(g)}
	case good == 0 && machines > 0:
		return Risk{What: "has no copy that is in sync, and could not fail over if " + r.Primary() + " died: " + text,
			Do: do, Alone: true, Stuck: p.stuck(g)}
	case good < min(r.Wanted, machines):
		return Risk{What: strings.TrimSuffix(fmt.Sprintf("has %d of %d copies: %s", good, r.Wanted, text), ": "), Do: do}
	case len(cramped) > 0:
		return Risk{What: "has a copy that no longer fits on " + strings.Join(cramped, " and "), Do: do}
	case h.Failing != "":
		return Risk{What: "has an error on " + r.Primary() + ": " + h.Failing,
			Do: "it is retried automatically; if this lasts, check `dmesg` and `df -h` on " + r.Primary()}
	}
	return Risk{}
}

// stuck tells whether a group gets no copy until a person or a returning peer changes something.
func (p *planner) stuck(g group) bool {
	for name, peer := range p.Peers {
		if name != g[0].Primary() && peer.Ready && !p.avoids(g, name) {
			return false
		}
	}
	return true
}
