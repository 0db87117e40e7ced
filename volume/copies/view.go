package copies

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/rundigitalplatform/rookery/api/claimref"
	"github.com/rundigitalplatform/rookery/volume/lifecycle"
)

// state is what views are made of.
type state struct {
	surroundings
	records records
	planned bool // at least once

	local  map[string]lifecycle.Local
	looked map[string]look // by volume
	// unplugged are the volumes whose pool was away when they were last looked for.
	unplugged map[string]bool
	broken    error         // why the store cannot be opened
	every     time.Duration // how often it likes to take snapshots
	memory    lifecycle.Memories
	reports   map[string]report // by peer

	withdrawn map[string]bool          // volumes whose data was taken away on purpose, until they have failed over
	lost      map[string]time.Duration // claims whose files have gone from this peer, and when that was seen
	opening   map[string]int           // calls of Open, by volume
	mounts    map[string]int           // calls of Mount that are not done, by volume
	stopping  bool
	squeeze   squeeze
	givenUp   map[string]bool // [lifecycle.View.GivenUp]
}

func newState() state {
	return state{
		local: map[string]lifecycle.Local{}, looked: map[string]look{}, unplugged: map[string]bool{},
		memory: lifecycle.Memories{}, mounts: map[string]int{}, givenUp: map[string]bool{},
		reports: map[string]report{}, opening: map[string]int{}, lost: map[string]time.Duration{},
		withdrawn: map[string]bool{},
	}
}

// report is a peer's answer. It is good for the decision that it was asked for.
type report struct {
	lifecycle.Report
	at time.Duration
}

const reportTime = 2 * time.Second

// surroundings are what others know.
type surroundings struct {
	peers   map[string]lifecycle.Peer
	short   lifecycle.Shortage
	crowded bool
	noFUSE  bool
}

func (c *Copier) surroundings(all records) surroundings {
	s := surroundings{short: c.shortage()}
	if len(all.sorted) > 0 {
		s.peers, s.crowded, s.noFUSE = c.peers(all), c.crowded(all), !c.journals.Available()
	}
	return s
}

func (c *Copier) peers(all records) map[string]lifecycle.Peer {
	if c.cfg.Peers != nil {
		return c.cfg.Peers()
	}
	peers := map[string]lifecycle.Peer{}
	for _, r := range all.sorted {
		for _, name := range append([]string{c.cfg.Peer, r.Primary(), r.Target}, r.Copies...) {
			peers[name] = lifecycle.Peer{Alive: name != "", Ready: name != ""}
		}
	}
	return peers
}

// take makes records and surroundings those of the next views.
func (s *state) take(all records, around surroundings) {
	for name, peer := range around.peers {
		if peer.Alive && !s.peers[name].Alive {
			s.memory.Doubt(name)
		}
	}
	s.records, s.surroundings, s.planned = all, around, true
	maps.DeleteFunc(s.givenUp, func(name string, _ bool) bool { return all.byName[name] == nil })
	maps.DeleteFunc(s.memory, func(name string, _ *lifecycle.Memory) bool {
		_, has := s.local[name]
		return !has && all.byName[name] == nil
	})
}

// view is what this peer knows now. Called with mu, and good until that is unlocked.
func (c *Copier) view() *lifecycle.View {
	s := &c.state
	v := &lifecycle.View{
		Self: c.cfg.Peer, Now: c.now(), Records: s.records.sorted, Synced: s.records.synced, Peers: s.peers, Stopping: s.stopping,
		Local: s.local, Broken: s.broken != nil, Every: s.every, Short: s.short, Memory: s.memory, Reports: map[string]lifecycle.Report{},
		Crowded: s.crowded, Squeezed: s.squeeze.bases, Unplugged: s.unplugged, GivenUp: s.givenUp, NoFUSE: s.noFUSE,
	}
	for peer, r := range s.reports {
		if v.Now-r.at < reportTime {
			v.Reports[peer] = r.Report
		}
	}
	if len(v.Records) == 0 && len(v.Local) == 0 && len(c.journals.Mounts()) == 0 {
		return v
	}
	users, known := c.users()
	v.PodsUnknown = !known
	c.journals.describe(v)
	c.mirrored.describe(v)
	if c.cfg.Unleased != nil && slices.ContainsFunc(v.Records, func(r lifecycle.Record) bool { return r.Pinned }) {
		v.Unleased = c.cfg.Unleased()
	}
	mounted := slices.Sorted(maps.Keys(s.mounts))
	if c.cfg.Bound != nil {
		mounted = append(mounted, c.cfg.Bound()...)
	}
	if c.cfg.Exposed != nil {
		v.Exposed, v.Occupied = c.cfg.Exposed()
	}
	for _, name := range mounted {
		v.Pods = append(v.Pods, lifecycle.Pod{Name: lifecycle.Mount, Peer: c.cfg.Peer, Volumes: []string{name}, Running: true})
	}
	for _, u := range users {
		pod := lifecycle.Pod{Name: u.Name, Peer: c.cfg.Peer, Running: u.Running, Direct: u.Direct}
		for _, claim := range u.Claims {
			if name := s.volumeOf(claimref.Key(claim, u.Namespace)); name != "" {
				pod.Volumes = append(pod.Volumes, name)
			}
		}
		v.Pods = append(v.Pods, pod)
	}
	for _, name := range slices.Sorted(maps.Keys(s.opening)) {
		v.Pods = append(v.Pods, lifecycle.Pod{Name: lifecycle.Starting, Peer: c.cfg.Peer, Volumes: []string{name}})
	}
	c.sender.pinBases(v, s.records)
	c.capturer.pinCaptured(s.memory, v.Now)
	return v
}

// volumeOf names the volume of a claim; "": there is none. A claim that was deleted by force may have left a pod with files.
func (s *state) volumeOf(claim string) string {
	if name := s.records.byClaim[claim]; name != "" {
		return name
	}
	for name, l := range s.local {
		if l.Files && l.About.Claim == claim {
			return name
		}
	}
	return ""
}

// users is [Config.Users], or what follows from User. Called with mu.
func (c *Copier) users() (all []User, known bool) {
	if c.cfg.Users != nil {
		return c.cfg.Users()
	}
	for claim, data := range c.state.records.byClaim {
		namespace, name, _ := strings.Cut(claim, "/")
		if pod := c.cfg.User(namespace, name); pod != "" {
			all = append(all, User{Namespace: namespace, Name: pod, Claims: []string{name}, Running: c.state.local[data].Files})
		}
	}
	return all, true
}

func byName(r lifecycle.Record, name string) int { return cmp.Compare(r.Name, name) }

// recordOf is that of a volume; nil: there is none.
func recordOf(v *lifecycle.View, name string) *lifecycle.Record {
	if i, found := slices.BinarySearchFunc(v.Records, name, byName); found {
		return &v.Records[i]
	}
	return nil
}
