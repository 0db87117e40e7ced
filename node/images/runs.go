package images

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"github.com/rundigitalplatform/rookery/runtime"
)

// Use is an image as a workload names it.
type Use struct {
	Workload string // namespace/kind/name
	Ref      string
}

func (u Use) key() string { return u.Workload + " " + u.Ref }

// Run is the image with which a workload has started a container, on any peer.
type Run struct {
	// Image is the imageID in the pod's status. That tells none for an image volume, which has [MountedBy].
	Image string    `json:"image"`
	At    time.Time `json:"at"` // by the clock of the pod's peer
	// Revision tells the pods of one version of the workload from those of the next.
	Revision string `json:"revision,omitempty"`
	// Foreign says that the pod's peer has another architecture.
	Foreign bool `json:"foreign,omitempty"`
	// Durable says that it is worth a write: without it the pod may start with an older image, or not at all.
	Durable bool `json:"-"`
}

const mountedPrefix = "pod/"

// MountedBy is the [Run.Image] of an image volume, by which the pod's peer is asked.
func MountedBy(podUID string) string { return mountedPrefix + podUID }

// record is the last run of a use.
type record struct {
	Run
	Ref string `json:"ref"`
	// ID is the local image that Image stands for, once that is known.
	ID string `json:"id,omitempty"`
	// Prior is the ID of the run before, of an image volume. Each pod's has another Image, although it is mostly the same
	// one: Prior stands in if the pod's peer is gone before it could be asked.
	Prior string `json:"prior,omitempty"`
	// Tagged is the local image that had the name at the time. A loaded one that has it now and is another is newer.
	Tagged string `json:"tagged,omitempty"`
	Serial int    `json:"serial"` // higher: noted later
}

// is says whether a local image is the one that ran.
func (r *record) is(image runtime.Image) bool {
	return image.ID == r.ID || image.ID == r.Image || slices.Contains(image.Digests, r.Image)
}

// maxGone bounds the records of workloads that have no pods: some are scaled to zero, most are deleted.
const maxGone = 200

// NoteRuns remembers what workloads have started since the last call. The first call of a daemon has all that the API
// knows instead (all is true), which may be older than what is remembered. live are the uses that exist.
func (m *Manager) NoteRuns(runs map[Use]Run, all bool, live []Use) {
	m.mu.Lock()
	serial, durable := 0, false
	for _, r := range m.book.Runs {
		serial = max(serial, r.Serial+1)
	}
	for use, run := range runs {
		old := m.book.Runs[use.key()]
		switch {
		case old != nil && old.Image == run.Image:
			durable = durable || run.Durable && old.Revision != run.Revision
			old.Revision, old.Serial = run.Revision, serial
		case old != nil && all && run.At.Before(old.At) && old.At.Before(time.Now()):
		default:
			r := &record{Run: run, Ref: use.Ref, Tagged: m.taggedAt(use.Ref, run.At), Serial: serial}
			if i := slices.IndexFunc(m.list, r.is); i >= 0 { // the engine forgets the digest when the tag moves on
				r.ID = m.list[i].ID
			}
			if old != nil && strings.HasPrefix(run.Image, mountedPrefix) {
				r.Prior = cmp.Or(old.ID, old.Prior)
			}
			m.book.Runs[use.key()] = r
			durable = durable || run.Durable
		}
	}
	m.book.forgetRuns(live)
	m.mu.Unlock()
	if durable {
		m.save()
	}
}

func (b *book) forgetRuns(live []Use) {
	exists := map[string]bool{}
	for _, use := range live {
		exists[use.key()] = true
	}
	var gone []string
	for key := range b.Runs {
		if !exists[key] {
			gone = append(gone, key)
		}
	}
	slices.SortFunc(gone, func(x, y string) int { return cmp.Compare(b.Runs[y].Serial, b.Runs[x].Serial) })
	for _, key := range gone[min(maxGone, len(gone)):] {
		delete(b.Runs, key)
	}
}

// LastRun is what a workload last started; false: nothing is known of it.
func (m *Manager) LastRun(use Use) (Run, bool) {
	r, ok := m.record(use)
	return r.Run, ok
}

func (m *Manager) record(use Use) (record, bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if r := m.book.Runs[use.key()]; r != nil {
		return *r, true
	}
	return record{}, false
}

// Supersedes says whether a loaded image that has the use's name comes before what the workload last ran: it was
// loaded after that, or nothing else can be known to be the same.
func (m *Manager) Supersedes(use Use, id string) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.book.supersedes(use, id)
}

func (b *book) supersedes(use Use, id string) bool {
	r := b.Runs[use.key()]
	return r == nil || r.Tagged != id || r.Foreign && r.ID == ""
}

// supersede makes an image that was just loaded newer than every run of that name.
func (b *book) supersede(name string) (changed bool) {
	for _, r := range b.Runs {
		if r.Tagged != "" && is(r.Ref, name) {
			r.Tagged, changed = "", true
		}
	}
	return changed
}

// ran is the local image that a [Run.Image] of ref stands for.
func (m *Manager) ran(ctx context.Context, ref, image string) (runtime.Image, error) {
	var ids []string
	if uid, mounted := strings.CutPrefix(image, mountedPrefix); !mounted {
		ids = append(ids, image)
	} else if m.cfg.Mounted != nil {
		ids = append(ids, m.cfg.Mounted(uid, ref))
	}
	m.mu.Lock()
	for _, r := range m.book.Runs {
		if r.Image == image && r.Ref == ref {
			ids = append(ids, r.ID)
		}
	}
	m.mu.Unlock()
	return m.first(ctx, ids)
}

// Here is the image with which a pod of the workload would start on this peer while no registry answers; false: there
// is none. always: the pod asks to pull always. secrets are the names of its imagePullSecrets. It answers from memory.
func (m *Manager) Here(use Use, always bool, secrets []string) (runtime.Image, bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	namespace, _, _ := strings.Cut(use.Workload, "/")
	usable := func(image runtime.Image) bool { return m.book.admits(use.Ref, image.ID, namespace, secrets) }
	if image, ok := m.tagged(use.Ref); ok && usable(image) {
		exact := strings.Contains(use.Ref, "@")
		if !always && !m.outdated(use, image) || exact || m.book.loaded(image.ID) && m.book.supersedes(use, image.ID) {
			return image, true
		}
	}
	if r := m.book.Runs[use.key()]; r != nil {
		for _, image := range m.list {
			if r.is(image) && usable(image) {
				return image, true
			}
		}
	}
	return runtime.Image{}, false
}

// tagged is the image that ref stands for, as last seen. Called with mu.
func (m *Manager) tagged(ref string) (runtime.Image, bool) {
	byDigest := m.book.withDigest(ref)
	for _, name := range append(runtime.Names(ref), ref) { // the exact ones first
		if _, digest, ok := strings.Cut(name, "@"); ok {
			name = repository(name) + "@" + digest
		}
		for i := range m.list {
			if m.list[i].ID == byDigest || names([]string{name}, &m.list[i]) {
				return m.list[i], true
			}
		}
	}
	return runtime.Image{}, false
}

// admits is allowed for who knows a pod's Secrets by their names only.
func (b *book) admits(ref, id, namespace string, secrets []string) bool {
	if b.allowed(ref, id, nil) {
		return true
	}
	e := b.Images[id]
	if e == nil || e.Access[repository(ref)] == nil {
		return false
	}
	return slices.ContainsFunc(e.Access[repository(ref)].Secrets, func(login Login) bool {
		return login.Namespace == namespace && slices.Contains(secrets, login.Name)
	})
}

// spared are names of the images that this peer keeps for pods that may come.
func (m *Manager) spared() (out []string) {
	var uses map[Use]bool
	if m.cfg.Ahead != nil {
		uses = m.cfg.Ahead()
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	out = m.book.keptImages(time.Now())
	if m.cfg.Ahead != nil && time.Since(m.since) < checkImages { // the daemon may not have caught up with the cluster
		out = append(out, m.remembered...)
	}
	for use, always := range uses {
		r := m.book.Runs[use.key()]
		if r != nil {
			out = append(out, r.ID, r.Image, r.Prior)
		}
		if r == nil || !always {
			out = append(out, use.Ref)
		}
	}
	return out
}
