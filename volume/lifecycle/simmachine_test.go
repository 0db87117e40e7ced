package lifecycle_test

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/rundigitalplatform/rookery/volume"
	. "github.com/rundigitalplatform/rookery/volume/lifecycle"
	"github.com/rundigitalplatform/rookery/volume/store/ledger"
)

// machine is a peer: its disk, its pods, and a daemon that does what package copies does.
type machine struct {
	*world
	name                   string
	witness, voter         bool
	on, cut, full, removed bool // it has power; its cable is pulled; its disk takes no writes
	orderly                bool // it was stopped, with a majority to hear of it
	earlier                bool // its daemon is of a version without lineages
	cordoned               bool
	small                  bool          // its pool has less than its headroom
	clock                  time.Duration // by how much it is wrong
	fuse                   int           // it loses its power at this write from now; 0: it does not
	heard                  time.Duration // when the leader last did of it
	awaited                time.Duration // until when, after an outage
	unfit                  bool          // it counts as dead, and goes on working without a lease
	sudden                 time.Duration // when it last suffered something that nobody had planned
	wiped                  time.Duration // when its disk was last replaced
	setBack                time.Duration // by an image of itself

	store  *store
	saved  ledger.Content
	backup *image
	lease  time.Duration // when it ends
	pods   []*pod        // as far as it has heard
	*daemon
}

// image is a disk as it was.
type image struct {
	volumes map[string]*stored
	saved   ledger.Content
}

type daemon struct {
	began    time.Duration
	view     View
	disk     ledger.Disk
	has      int // the revision of its records
	jobs     []*job
	rest     map[string]time.Duration // of actions that have failed
	wake     time.Duration
	stopping time.Duration // since when; 0: it is not
	endPods  bool
}

// job is an action that is at work.
type job struct {
	Action
	local []Local
	sent  bool
	due   time.Duration // it takes until then
}

func (j *job) slot() string {
	switch j.Kind {
	case Write, Release:
		return "record"
	case Sync, Ask:
		return j.Peer
	}
	return "disk"
}

func (j *job) has(name string) bool {
	return slices.Contains(j.Volumes, name) || j.Kind == Seed && j.Source.Name == name
}

func (m *machine) busy(slot string, names ...string) bool {
	return slices.ContainsFunc(m.jobs, func(j *job) bool { return j.slot() == slot && slices.ContainsFunc(names, j.has) })
}

// write is each change of the disk.
func (m *machine) write() error {
	if m.fuse--; m.fuse == 0 {
		m.tell("%s loses its power in the middle of a write", m.name)
		m.crash()
	}
	if m.daemon == nil {
		return errCrash
	}
	if m.full {
		return errors.New("the disk is full")
	}
	m.writes++
	return nil
}

func (m *machine) start() {
	if m.daemon != nil || m.removed {
		return
	}
	m.on, m.full, m.orderly = true, false, false
	for _, p := range m.pods {
		p.over = p.over && p.evicted // one that was ended with the machine runs again
	}
	m.earlier = m.seed%10 == 9 && m.chaos && !m.earlier
	m.saved.Entries = m.understood(m.saved.Entries)
	d := &daemon{began: m.now - time.Second, rest: map[string]time.Duration{}, has: -1}
	d.view = View{Self: m.name, Local: map[string]Local{}, Memory: Memories{}, Records: m.known[m.name], Every: m.every}
	d.view.GivenUp = map[string]bool{}
	d.disk = ledger.Disk{Store: m.store, Ledger: ledger.New(m.saved, func(c ledger.Content) error {
		err := m.write()
		if err == nil {
			m.saved = c
		}
		return err
	})}
	if m.daemon = d; d.disk.Adopt(context.Background(), "") != nil {
		return // its power has gone again
	}
	for name := range m.store.volumes {
		m.refresh(name)
		if all := d.view.Local[name].Snapshots; len(all) > 0 {
			d.view.Memory.Of(name).Began = all[len(all)-1]
		}
	}
}

// savedHead is the snapshot that a daemon would take for a volume's head if it started now.
func (m *machine) savedHead(name string) string {
	head := m.saved.Entries[name].Head.Snapshot
	all, _ := m.store.Snapshots(name)
	for _, s := range all {
		counts := m.saved.Implicit[name]
		for member := range strings.SplitSeq(m.saved.Sets[name], ",") {
			theirs, _ := m.store.Snapshots(member)
			counts = counts && (len(theirs) == 0 ||
				slices.ContainsFunc(theirs, func(other volume.Snapshot) bool { return m.taken[other.ID] == m.taken[s.ID] }))
		}
		if counts {
			head = max(head, s.ID)
		}
	}
	return head
}

func (m *machine) crash() {
	m.daemon, m.on, m.lease, m.fuse, m.sudden = nil, false, 0, 0, m.now
	for _, p := range m.pods {
		p.running = false
	}
}

func (m *machine) refresh(names ...string) {
	for _, name := range names {
		l, _ := m.disk.Look(name)
		if delete(m.view.Local, name); l.Files || len(l.Snapshots) > 0 {
			m.view.Local[name] = l
		}
	}
	m.wake = 0
}

// look is the view of this moment.
func (m *machine) look() *View {
	v := &m.view
	v.Now, v.Stopping, v.Pods = m.now-m.began, m.stopping > 0, v.Pods[:0]
	v.Crowded = m.small
	v.PodsUnknown = v.Now < 2*time.Second && m.seed%2 == 0
	for _, p := range m.pods {
		if !p.over {
			v.Pods = append(v.Pods, Pod{Name: p.name, Peer: m.name, Volumes: p.volumes, Running: p.running})
		}
	}
	return v
}

// listen has the daemon hear of records, pods and peers. News may be late.
func (m *machine) listen(always bool) {
	if peers := m.peersSeenBy(m); !maps.Equal(peers, m.view.Peers) {
		for name, peer := range peers {
			if peer.Alive && !m.view.Peers[name].Alive {
				m.view.Memory.Doubt(name)
			}
		}
		m.view.Peers, m.wake = peers, 0
	}
	if !m.reaches(m.leader) || m.has == m.world.revision || !always && m.unlucky(4) {
		return
	}
	for _, other := range m.machines {
		if !m.view.Synced && m.reaches(other) { // it greets them
			other.view.Memory.Doubt(m.name)
			other.wake = 0
		}
	}
	m.has, m.view.Records, m.view.Synced, m.known[m.name], m.wake = m.world.revision, m.records, true, m.records, 0
	for _, p := range m.pods {
		if p.over = p.over || p.deleted; p.over {
			p.running = false
		}
	}
	m.pods = slices.DeleteFunc(slices.Clone(m.world.pods), func(p *pod) bool { return p.on != m })
}

// work plans if there is news, and goes on with some of the actions.
func (m *machine) work() {
	if m.now >= m.wake {
		m.plan()
	}
	for _, j := range slices.Clone(m.jobs) {
		if m.daemon == nil {
			return
		}
		if m.now >= j.due && !m.unlucky(3) {
			m.advance(j)
		}
	}
}

func (m *machine) plan() {
	v := m.look()
	m.wake = m.now + cmp.Or(Wake(v), time.Hour)
	if v.PodsUnknown {
		m.wake = m.now + time.Second
	}
	for _, mem := range v.Memory {
		mem.Bases = mem.Bases[:0]
	}
	for _, j := range m.jobs {
		for name, head := range j.Commit.Heads {
			v.Memory.Of(name).Bases = append(v.Memory.Of(name).Bases, head.Snapshot)
		}
	}
	for _, a := range Plan(v) {
		m.checkPromotion(v, a)
		if m.earlier {
			a.Ancestors = nil
		}
		j := &job{Action: a}
		switch until := m.rest[string(a.Kind)+a.Volumes[0]+a.Peer]; {
		case a.Kind == Tell:
			m.wake = min(m.wake, m.now+2*time.Second)
		case m.now < until:
			m.wake = min(m.wake, until)
		case !m.busy(j.slot(), a.Volumes...) && (a.Kind != Seed || !m.busy("disk", a.Source.Name)):
			for _, name := range a.Volumes {
				j.local = append(j.local, v.Local[name])
			}
			if m.unlucky(8) {
				j.due = m.now + time.Duration(m.fate.IntN(4))*time.Second
			}
			m.jobs = append(m.jobs, j)
		}
	}
	v.Reports = nil
}

var errLost = errors.New("a message is lost")

func (m *machine) advance(j *job) {
	d, other := m.daemon, m.machine(j.Peer)
	var err error
	switch j.Kind {
	case Write:
		err = m.writeRecords(m, j.Records)
		m.listen(true)
	case Release:
		err = m.release(m, j.Volumes[0])
	case Ask:
		d.view.Reports = map[string]Report{}
		for _, peer := range m.machines {
			d.view.Reports[peer.name] = m.ask(peer)
		}
	case Sync:
		if j.Compare {
			err = m.compare(j, other)
		} else if !j.sent {
			if err = m.send(j, other); err == nil {
				j.sent = true
				return
			}
		} else {
			err = m.commit(j, other)
		}
	default:
		var heads []Position
		if heads, err = d.disk.Do(context.Background(), j.Action, j.local, time.Time{}); err == nil {
			d.view.Memory.Done(j.Action, j.local, heads)
		}
		if m.daemon == d && j.Kind == Salvage {
			m.refresh(slices.Collect(maps.Keys(m.store.volumes))...)
		}
		if m.daemon == d {
			m.refresh(j.Volumes...)
		}
	}
	if m.verbose {
		m.tell("%s: %s %v %s %v %v", m.name, j.Kind, j.Volumes, j.Peer, d.disk.Ledger.Content().Entries[j.Volumes[0]].Head, err)
	}
	if err != nil && j.Kind == Sync {
		d.view.Memory.Failed(j.Action, m.now-d.began)
	}
	if err != nil {
		d.rest[string(j.Kind)+j.Volumes[0]+j.Peer] = m.now + time.Second
	}
	d.jobs, d.wake = slices.DeleteFunc(d.jobs, func(other *job) bool { return other == j }), 0
}

// ask is a peer's report.
func (m *machine) ask(peer *machine) Report {
	if !m.reaches(peer) || m.unlucky(20) {
		return Report{Failed: true}
	}
	report := Report{Heads: map[string]Position{}, Entries: map[string]Entry{}}
	for name, l := range peer.view.Local {
		report.Heads[name], report.Entries[name] = l.Head, l.Entry
	}
	return report
}

func (m *machine) compare(j *job, with *machine) error {
	report := m.ask(with)
	if report.Failed {
		return errLost
	}
	m.view.Memory.Compared(j.Action, report.Heads)
	return nil
}

func (m *machine) send(j *job, to *machine) error {
	announced := ledger.Announceable(j.Commit, to.name)
	if announced {
		m.view.Memory.Offering(j.Action)
	}
	for _, name := range j.Volumes {
		id := j.Commit.Heads[name].Snapshot
		d, err := m.store.snapshot(name, id)
		if err != nil {
			return err
		}
		if !m.reaches(to) || m.unlucky(20) {
			return errLost
		}
		if _, err := to.store.snapshot(name, id); err == nil {
			continue
		}
		if err := Receivable(to.look(), name); err != nil {
			return err
		}
		if announced && to.busy("disk", j.Volumes...) {
			return errLost
		}
		if announced && !to.earlier {
			err = to.disk.ExpectCommit(j.Commit, ledger.Expectable(to.look(), name, j.Commit))
		} else {
			err = to.disk.Expect(name, false)
		}
		if err != nil {
			return err
		}
		if to.small {
			to.view.Memory.Of(name).NoRoom, to.wake = to.view.Now, 0
			return errors.New("there is no room")
		}
		if err := to.store.put(name, id, d); err != nil {
			return err
		}
		if to.busy("disk", name) {
			return errLost // it is left for later
		}
		if err = to.disk.Trim(context.Background(), name, id); to.daemon == nil {
			return err
		}
		to.refresh(name)
	}
	return nil
}

func (m *machine) commit(j *job, to *machine) error {
	if !m.reaches(to) || to.busy("disk", j.Volumes...) {
		return errLost
	}
	m.view.Memory.Offering(j.Action)
	if to.refresh(j.Volumes...); to.earlier {
		j.Commit.Lineages = nil
	}
	err := to.disk.Commit(j.Commit, to.checkVerdict(Accept(to.look(), j.Commit)))
	if to.daemon != nil && err == nil {
		to.view.Memory.Received(j.Commit, to.view.Now)
		for _, name := range j.Volumes {
			if to.daemon != nil {
				_ = to.disk.Trim(context.Background(), name) // it is only logged
			}
		}
	}
	if to.daemon == nil {
		return errLost
	}
	if to.refresh(j.Volumes...); err != nil {
		m.view.Memory.Refused(j.Action)
		return err
	}
	if m.unlucky(20) {
		return errLost
	}
	m.view.Memory.Synced(j.Action, m.now-m.began)
	return nil
}

// runPods does what the lease, the guard and the agent do.
func (m *machine) runPods() {
	if m.daemon != nil && !m.unfit && slices.ContainsFunc(m.pods, m.fenced) && m.reaches(m.leader) && m.view.Synced && Leasable(m.look()) == nil {
		m.lease, m.renewed[m] = m.now+10*time.Second, m.now
		m.listen(true)
	}
	for _, p := range m.pods {
		switch {
		case p.over:
		case m.fenced(p) && m.now >= m.lease:
			if o := m.objects[p.volumes[0]]; p.running && len(m.machines) == 2 && o != nil && len(o.record.InSync) > 0 && !o.record.Pinned {
				m.fail("%s is stopped on %s, one of two machines", p.name, m.name)
			}
			p.running = false
			if m.daemon != nil && p.evicted && m.reaches(m.leader) {
				m.end(p)
			}
		case m.daemon == nil:
		case p.evicted && m.reaches(m.leader) || m.endPods:
			m.end(p)
		case !p.running && !p.barred && m.open(p):
			p.running = true
			m.checkStart(p)
		}
		if p.running && !m.idle {
			m.append(p)
		}
	}
}

// end has a pod write its last record.
func (m *machine) end(p *pod) {
	if p.running {
		m.append(p)
	}
	p.running, p.over, m.wake = false, true, 0
}

// open tells whether a pod has all its files.
func (m *machine) open(p *pod) bool {
	m.listen(true)
	all := !p.over
	for _, name := range p.volumes {
		err, elsewhere := Openable(m.look(), name), new(Elsewhere)
		if err == nil && !m.busy("disk", name) {
			m.view.Memory.Opened(name, m.view.Now)
			continue
		}
		all = false
		if !errors.As(err, &elsewhere) {
			continue
		}
		if primary := m.machine(elsewhere.Primary); m.reaches(primary) {
			mem := primary.view.Memory.Of(name)
			mem.Asker, mem.Asked, primary.wake = m.name, m.now-primary.began, 0
		}
	}
	m.wake = 0
	return all
}

// flush ends a daemon that is being stopped, when it has done what it can.
func (m *machine) flush() {
	v := m.look()
	writing := slices.ContainsFunc(m.pending, func(w pendingWrite) bool { return w.by == m }) || m.busy("record", m.names()...)
	if writing || m.now-m.stopping < 12*time.Second && slices.ContainsFunc(Plan(v), Action.Flushes) {
		return
	}
	if _, unsafe := LeftBehind(v); len(unsafe) > 0 || !v.Synced {
		m.tell("%s says that it could not record its stop", m.name)
		// That is no excuse where the peer of the copy could have recorded its own stop.
		if !slices.ContainsFunc(m.records, func(r Record) bool {
			return r.Primary() == m.name && slices.ContainsFunc(r.InSync, func(peer string) bool { return m.machine(peer).orderly })
		}) {
			m.sudden = m.now
		}
	}
	m.orderly = m.reaches(m.leader) && !m.chaos && !m.refusing && v.Synced
	m.tell("%s has stopped", m.name)
	if m.endPods {
		m.on, m.lease = false, 0
		for _, p := range m.pods {
			p.running = false
		}
	}
	m.daemon = nil
}

// age is what package copies does to kept data.
func (m *machine) age(by time.Duration) {
	for _, name := range slices.Sorted(maps.Keys(m.view.Local)) {
		if k := m.view.Local[name].Kept; k != nil && k.Life > 0 && k.Life < time.Hour && !m.busy("disk", name) {
			err := m.disk.Ledger.Change(func(c *ledger.Content) {
				e := c.Entries[name]
				e.Kept = new(*k)
				e.Kept.Age += by
				c.Entries[name] = e
			})
			if err != nil {
				return
			}
			m.refresh(name)
		}
	}
}
