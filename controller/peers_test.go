package controller

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/fence"
	"github.com/rundigitalplatform/rookery/internal/host/fitness"
	"github.com/rundigitalplatform/rookery/volume"
)

// state is what the cluster has decided. It is not changed, but replaced.
type state struct {
	revision int
	pods     map[string]*corev1.Pod
	volumes  map[string]*corev1.PersistentVolume
	restarts map[string]int // by peer: the revision of its record
}

// peer is what a daemon knows, and the little of Raft that matters here: a majority has confirmed each write,
// each read-index and each leader; who has promised one a term obeys no earlier leader.
type peer struct {
	promised, logged int // on its disk: the newest term, the newest revision
	seen             *state

	leader    *machine  // as this peer sees it
	heard     time.Time // from it
	leads     int       // the term in which this peer leads; 0: it does not
	majority  time.Time // when it has last heard from one
	endTerm   func()
	grants    *fence.Grants
	contacts  *fence.Contacts
	met       map[*machine]time.Time // when gossip has last heard of them
	dead      map[string]bool        // as it says
	leaving   map[string]bool        // volumes that are being moved
	lease     *fence.Lease
	endLease  func()
	busy      map[string]bool   // by UID
	sandboxes map[string]string // their groups, by UID
	turns     map[string]int    // in which pods were confirmed
	broken    map[*machine]bool
}

// doubt is a write that a leader could not get confirmed. If one who has it is elected, it comes true.
type doubt struct {
	has    []*machine
	change func(*state) error
}

// errNoQuorum is that nobody leads whom a majority obeys.
var errNoQuorum = errors.New("no quorum")

// asks has a leader or a candidate ask everybody, who agree or not. Called with mu.
func (m *machine) asks(term int, agrees func(*machine) bool) (yes []*machine, majority bool) {
	for _, other := range m.machines {
		if m.reaches(other) && other.daemon.runs() && !other.diskless && !m.diskless && other.promised <= term && agrees(other) {
			yes = append(yes, other)
			if m.leads == term { // no election
				other.contacts.Note(uint64(term))
			}
		}
	}
	if 2*len(yes) > len(m.machines) {
		for _, other := range yes {
			other.promised = term
		}
		return yes, true
	}
	return yes, false
}

func anyway(*machine) bool { return true }

// commit makes a change, if the leader has a majority. Called with mu.
func (m *machine) commit(change func(*state) error) error {
	yes, majority := m.asks(m.leads, anyway)
	if !majority {
		m.doubts = append(m.doubts, doubt{yes, change})
		return errNoQuorum
	}
	next := &state{m.state.revision + 1, maps.Clone(m.state.pods), maps.Clone(m.state.volumes), maps.Clone(m.state.restarts)}
	if err := change(next); err != nil {
		return err
	}
	for name, pv := range next.volumes {
		for _, h := range m.holds {
			if uses(h.pod, name) && h.on.name != volume.Home(pv) && h.on.name == volume.Home(m.state.volumes[name]) {
				m.failed = true
				m.tell("GONE: %s leaves %s, where %s has it", name, h.on.name, h.pod.Name)
			}
		}
	}
	m.state = next
	for _, other := range yes {
		other.logged = next.revision
	}
	m.peer.seen = next
	return nil
}

// through does something with the leader, as Txn and Sync of the store do: it rides over a change of leader,
// unless it is bound to a term of this peer.
func (m *machine) through(ctx context.Context, what string, bound int, do func(leader *machine) error) error {
	for until := time.Now().Add(5 * time.Second); time.Now().Before(until); {
		m.daemon.step(what)
		if ctx.Err() != nil {
			return ctx.Err()
		}
		m.mu.Lock()
		err, leader := errNoQuorum, m.leader
		if bound != 0 && (leader != m || m.leads != bound) {
			m.mu.Unlock()
			return context.Canceled
		}
		if leader != nil && leader.leads != 0 && m.reaches(leader) && leader.daemon.runs() {
			err = do(leader)
		}
		m.mu.Unlock()
		m.daemon.step("hear of " + what)
		if !errors.Is(err, errNoQuorum) {
			return err
		}
		time.Sleep(100 * time.Millisecond)
	}
	return errNoQuorum
}

func (m *machine) txn(ctx context.Context, bound int, change func(*state) error) error {
	return m.through(ctx, "write", bound, func(leader *machine) error {
		err := leader.commit(change)
		if err == nil && !m.diskless {
			m.peer.seen = m.state
		}
		return err
	})
}

func (m *machine) sync(ctx context.Context, bound int) error {
	return m.through(ctx, "read", bound, func(leader *machine) error {
		if _, majority := leader.asks(leader.leads, anyway); !majority || m.diskless {
			return errNoQuorum
		}
		m.peer.seen = m.state
		return nil
	})
}

// boot starts the machine's daemon.
func (m *machine) boot() {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.over {
		return
	}
	m.tell("%s: the daemon starts", m.name)
	daemon := m.launch("daemon")
	m.daemon = daemon
	sandboxes := m.sandboxes // the engine has them, also those in which a container is about to start
	m.peer = peer{
		promised: m.promised, logged: m.logged, seen: m.peer.seen, heard: time.Now(), met: map[*machine]time.Time{}, dead: map[string]bool{}, leaving: map[string]bool{},
		busy: map[string]bool{}, sandboxes: map[string]string{}, turns: map[string]int{}, broken: map[*machine]bool{},
		contacts: fence.NewContacts(m.clock),
	}
	maps.Copy(m.sandboxes, sandboxes)
	began := time.Now()
	lease := fence.New(fence.Config{
		Renew: func(ctx context.Context) error {
			m.mu.Lock()
			leader := m.leader
			m.mu.Unlock()
			if leader == nil {
				return errNoQuorum
			}
			return m.call(ctx, leader, "for a lease", func(ctx context.Context) error {
				leader.mu.Lock()
				grants := leader.grants
				leader.mu.Unlock()
				if grants == nil {
					return errors.New("it does not lead")
				}
				return grants.Renew(ctx, m.name)
			})
		},
		Sync: func(ctx context.Context) error { return m.sync(ctx, 0) },
		Pods: func() fence.Pods {
			m.mu.Lock()
			defer m.mu.Unlock()
			pods := fence.Pods{Known: time.Since(began) > time.Second, Pausable: map[string]string{}}
			for _, pod := range m.peer.seen.pods {
				pods.Any = pods.Any || pod.Spec.NodeName == m.name
			}
			for _, group := range slices.Sorted(maps.Values(m.sandboxes)) {
				if pods.Any = true; !m.barred[group] { // else all in it is dead
					pods.Groups = append(pods.Groups, group)
					if uid, _, _ := strings.Cut(group, "/"); !strings.HasPrefix(uid, "photos") || m.seed%2 == 0 {
						pods.Pausable[group] = uid
					}
				}
			}
			return pods
		},
		Owns: m.owns, Silence: m.silence, Restarts: restarts{m, began},
		Changed: func() {}, Machine: view{m, daemon}, Log: m.logger(),
	})
	m.lease = lease
	leasing, stop := context.WithCancel(daemon.ctx)
	var running sync.WaitGroup
	running.Go(func() { _ = lease.Run(leasing) }) // nil
	m.endLease = func() { stop(); running.Wait() }
	go m.runRaft(daemon)
	go m.runFitness(daemon, lease)
	go m.runAgent(daemon, m.peer.seen)
}

// runFitness has the lease as its only evidence, whatever the fault is.
func (m *machine) runFitness(daemon *process, lease *fence.Lease) {
	fitness.Monitor(daemon.ctx, []fitness.Probe{{Ability: fitness.Lease, Check: func() (f fitness.Finding) {
		if _, err := lease.Overdue(); err != nil {
			f = fitness.Finding{Cause: err.Error(), Patience: 8 * time.Second}
		}
		return f
	}}}, func(f fitness.Fault) {
		daemon.gate()
		m.mu.Lock()
		defer m.mu.Unlock()
		m.fault = f
	}, m.logger())
}

// unfit is the verdict on another machine. Called with mu.
func (m *machine) unfit(other *machine) bool {
	site := map[string]fitness.Fault{}
	for _, each := range m.machines {
		if !m.dead[each.name] {
			site[each.name] = each.fault
		}
	}
	return fitness.Judge(site, other.name) == fitness.Unfit
}

// runRaft keeps a leader, and gossip.
func (m *machine) runRaft(daemon *process) {
	const pause = 300 * time.Millisecond
	for last := (time.Time{}); ; time.Sleep(pause) {
		daemon.step("look at Raft")
		m.mu.Lock()
		now := time.Now()
		for _, other := range m.machines {
			reached := now.Sub(last) > 3*pause // it has stood still itself, and begins to ask
			for _, third := range m.machines {
				reached = reached || third.daemon.runs() && m.reaches(third) && third.reaches(other) && other.daemon.runs()
			}
			if reached {
				m.met[other] = now
			}
			m.dead[other.name] = now.Sub(m.met[other]) > 4*time.Second
		}
		last = now
		if m.leads != 0 {
			m.heartbeat(now)
		} else if !m.diskless && now.Sub(m.heard) > 2*time.Second+time.Duration(m.chance("patience"+m.name, int(2*time.Second))) {
			m.leader = nil
			m.elect(daemon, now)
		}
		m.mu.Unlock()
	}
}

func (m *machine) heartbeat(now time.Time) {
	followers, majority := m.asks(m.leads, anyway)
	if !majority {
		if now.Sub(m.majority) > 800*time.Millisecond {
			m.tell("%s: leads no more", m.name)
			m.leads, m.leader = 0, nil
			m.endTerm()
		}
		return
	}
	m.majority = now
	for _, f := range followers {
		f.leader, f.heard, f.logged = m, now, m.state.revision
		if m.chance("catch up"+f.name, 3) == 0 {
			f.peer.seen = m.state
		}
	}
}

func (m *machine) elect(daemon *process, now time.Time) {
	term := 0
	for _, other := range m.machines {
		term = max(term, other.promised+1)
	}
	_, won := m.asks(term, func(other *machine) bool {
		return other == m || other.logged <= m.logged && now.Sub(other.heard) > 800*time.Millisecond
	})
	if !won {
		return
	}
	m.tell("%s: leads in term %d", m.name, term)
	m.leads, m.leader, m.majority = term, m, now
	for _, d := range m.doubts {
		if slices.Contains(d.has, m) {
			m.tell("%s: has a write of the leader before", m.name)
			_ = m.commit(d.change) // it may be impossible now
		}
	}
	m.doubts, m.peer.seen = nil, m.state // a leader applies its log before its work begins
	m.heartbeat(now)
	ctx, end := context.WithCancel(daemon.ctx)
	m.endTerm = end
	go m.lead(ctx, term)
}

// runAgent does what package node does for pods that must not run twice. News comes to it late.
func (m *machine) runAgent(daemon *process, now *state) {
	for {
		daemon.step("look at pods")
		m.mu.Lock()
		if m.chance("hear of pods"+m.name, 3) > 0 {
			now = m.peer.seen
		}
		var tasks []func()
		do := func(uid string, task func()) {
			if !m.busy[uid] {
				m.busy[uid] = true
				tasks = append(tasks, func() {
					task()
					m.mu.Lock()
					defer m.mu.Unlock()
					delete(m.busy, uid)
				})
			}
		}
		wanted := map[string]bool{}
		for _, name := range slices.Sorted(maps.Keys(now.pods)) {
			pod := now.pods[name]
			uid := string(pod.UID)
			if pod.Spec.NodeName != m.name {
				continue
			}
			wanted[uid] = pod.DeletionTimestamp == nil
			if pod.DeletionTimestamp != nil && m.running[m.sandboxes[uid]] == nil {
				do(uid, func() {
					_ = m.txn(daemon.ctx, 0, func(next *state) error { // or next time
						if there := next.pods[name]; there != nil && there.UID == pod.UID {
							delete(next.pods, name)
						}
						return nil
					})
				})
			} else if pod.DeletionTimestamp == nil && m.running[m.sandboxes[uid]] == nil {
				do(uid, func() { m.tend(daemon, pod) })
			}
		}
		for _, group := range slices.Sorted(maps.Keys(m.running)) {
			if h := m.running[group]; !wanted[string(h.pod.UID)] {
				do(string(h.pod.UID), func() {
					m.engine.step("stop")
					m.end(h, "stopped")
				})
			}
		}
		for uid := range m.sandboxes {
			if _, there := wanted[uid]; !there && m.running[m.sandboxes[uid]] == nil {
				delete(m.sandboxes, uid)
			}
		}
		m.mu.Unlock()
		for _, task := range tasks {
			go task()
		}
		time.Sleep(200 * time.Millisecond)
	}
}

// tend does the next thing for a pod that does not run: node.Agent has the same order.
func (m *machine) tend(daemon *process, pod *corev1.Pod) {
	uid := string(pod.UID)
	turn, held := m.lease.Held()
	m.mu.Lock()
	confirmed, group := m.turns[uid] == turn, m.sandboxes[uid]
	dead := m.barred[group]
	m.mu.Unlock()
	switch {
	case !held:
		m.lease.Wanted()
	case !confirmed:
		daemon.step("confirm")
		m.mu.Lock()
		defer m.mu.Unlock()
		if now := m.peer.seen.pods[pod.Name]; now != nil && now.UID == pod.UID && now.DeletionTimestamp == nil {
			m.turns[uid] = turn
		}
	case group == "" || dead:
		m.engine.step("make a sandbox")
		m.mu.Lock()
		m.groups++
		m.sandboxes[uid] = fmt.Sprintf("%s/%d", uid, m.groups)
		m.mu.Unlock()
		m.lease.Wanted()
	case !m.lease.Guards(group):
		m.lease.Wanted()
	default:
		for _, v := range pod.Spec.Volumes {
			if !m.open(daemon, v.PersistentVolumeClaim.ClaimName) {
				return
			}
		}
		if err := m.start(pod, group, m.engine); err != nil {
			m.mu.Lock()
			defer m.mu.Unlock()
			m.tell("%s: %s does not start: %v", m.name, pod.Name, err)
		}
	}
}

// open tells whether a volume is here, and asks its home for it. [copies.Copier] has the same order.
func (m *machine) open(daemon *process, name string) bool {
	m.mu.Lock()
	home, leaving := volume.Home(m.peer.seen.volumes[name]), m.leaving[name]
	m.mu.Unlock()
	if leaving || home == m.name {
		return !leaving
	}
	from := m.machines[slices.IndexFunc(m.machines, func(other *machine) bool { return other.name == home })]
	ctx, cancel := context.WithTimeout(daemon.ctx, 10*time.Second)
	defer cancel()
	_ = m.call(ctx, from, "for "+name, func(ctx context.Context) error { return from.move(ctx, name, m.name) }) // or next time
	return false
}

// move gives a volume that no pod of this machine uses to another one.
func (m *machine) move(ctx context.Context, name, to string) error {
	daemon := m.daemon
	m.mu.Lock()
	leaving := m.leaving
	if leaving[name] {
		m.mu.Unlock()
		return errors.New("it is being moved")
	}
	leaving[name] = true
	m.mu.Unlock()
	daemon.step("look who has the volume")
	m.mu.Lock()
	pv, used := m.peer.seen.volumes[name], false
	for _, pod := range m.peer.seen.pods {
		used = used || pod.Spec.NodeName == m.name && uses(pod, name)
	}
	for _, h := range m.running {
		used = used || uses(h.pod, name)
	}
	m.mu.Unlock()
	var err error
	if used || volume.Home(pv) != m.name {
		err = errors.New("it is in use, or elsewhere")
	} else {
		daemon.step("send the volume")
		err = m.txn(ctx, 0, func(next *state) error {
			if next.volumes[name].ResourceVersion != pv.ResourceVersion {
				return errors.New("it has changed")
			}
			pv := pv.DeepCopy()
			volume.Move(pv, to, "", true)
			pv.ResourceVersion = strconv.Itoa(next.revision)
			next.volumes[name] = pv
			m.tell("%s: gives %s to %s", m.name, name, to)
			return nil
		})
	}
	for unknown := err; errors.Is(unknown, errNoQuorum); { // it can come true until the volume has changed
		unknown = m.txn(ctx, 0, func(next *state) error {
			pv := next.volumes[name].DeepCopy()
			pv.ResourceVersion = strconv.Itoa(next.revision)
			next.volumes[name] = pv
			return nil
		})
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(leaving, name)
	return err
}

func uses(pod *corev1.Pod, claim string) bool {
	return slices.ContainsFunc(pod.Spec.Volumes, func(v corev1.Volume) bool { return v.PersistentVolumeClaim.ClaimName == claim })
}
