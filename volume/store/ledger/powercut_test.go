package ledger

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/rundigitalplatform/rookery/internal/testing/privileged"
	"github.com/rundigitalplatform/rookery/volume/lifecycle"
	"github.com/rundigitalplatform/rookery/volume/store/btrfs"
	"github.com/rundigitalplatform/rookery/volume/volumetest"
)

func TestMain(m *testing.M) { os.Exit(volumetest.Main(m)) }

func must(t *testing.T, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

func sh(t *testing.T, script string, args ...string) {
	t.Helper()
	if out, err := exec.Command("sh", append([]string{"-ec", script}, args...)...).CombinedOutput(); err != nil {
		t.Fatalf("%s: %v: %s", script, err, out)
	}
}

// machine has a ledger and a pool on an ext4 in an image file. That file has only what has reached the disk.
type machine struct {
	Disk
	t          *testing.T
	image, dir string
	store      *btrfs.Store
}

func boot(t *testing.T, image string) *machine {
	m := &machine{t: t, image: image, dir: t.TempDir()}
	sh(t, `mount -o loop,noinit_itable "$0" "$1"`, image, m.dir)
	var err, unread error
	m.store, err = btrfs.Open(btrfs.Config{Dir: m.dir, Log: slog.New(slog.DiscardHandler), Step: 128 << 20, Reserve: 1})
	m.Ledger, unread = Open(filepath.Join(m.dir, "ledger.json"))
	must(t, err, unread)
	m.Store = m.store
	must(t, m.Adopt(t.Context(), filepath.Join(m.dir, "aside.json")))
	return m
}

func (m *machine) off() {
	must(m.t, m.store.Close(), unix.Unmount(filepath.Join(m.dir, "pool"), 0), unix.Unmount(m.dir, unix.MNT_DETACH))
}

func (m *machine) look(names []string) (all []lifecycle.Local) {
	for _, name := range names {
		l, err := m.Look(name)
		must(m.t, err)
		all = append(all, l)
	}
	return all
}

func (m *machine) heads(names []string) (text string) {
	for _, l := range m.look(names) {
		text += fmt.Sprintln(l.Head, l.Writable, l.Lineage != nil && slices.Contains(l.Lineage.Heads, l.Head.Snapshot))
	}
	return text
}

// midway is a stream that calls do when half of it has been read.
type midway struct {
	io.Reader
	left int
	do   func()
}

func (m *midway) Read(b []byte) (int, error) {
	n, err := m.Reader.Read(b)
	if m.left -= n; m.left <= 0 && m.left+n > 0 {
		m.do()
	}
	return n, err
}

// cut is a disk as a power cut has left it, with the heads that had been acknowledged.
type cut struct {
	when, image, heads string
	next               string // the heads of the round, if it has all their snapshots
}

// allows tells whether a peer may start with some heads. Those of a primary need not be of one round: it sends none
// before its next one.
func (c cut) allows(heads string) bool {
	if !strings.HasPrefix(c.when, "primary") || c.next == "" {
		return heads == c.heads || heads == c.next
	}
	before, after := strings.Split(c.heads, "\n"), strings.Split(c.next, "\n")
	for i, head := range strings.Split(heads, "\n") {
		if head != before[i] && head != after[i] {
			return false
		}
	}
	return true
}

// rounds replicates two volumes, as a group or not, and keeps an image of the disk after each step.
type rounds struct {
	t             *testing.T
	names         []string
	primary, copy *machine
	files         map[string]string // the content of each volume's file
	content       map[string]string // the same by snapshot
	cuts          []cut
	saves         int // of the ledgers
}

// cut notes a step. complete: the machine has all snapshots of the round, which may count by themselves.
func (r *rounds) cut(m *machine, when string, complete bool) {
	if r.copy.look(r.names)[0].Head.Snapshot == "" && testing.Short() {
		return
	}
	c := cut{filepath.Base(m.image) + " " + when, fmt.Sprint(m.image, len(r.cuts)), m.heads(r.names), ""}
	if complete {
		for _, l := range m.look(r.names) {
			c.next += fmt.Sprintln(lifecycle.Position{Epoch: 1, Snapshot: l.Snapshots[len(l.Snapshots)-1]}, l.Writable, true)
		}
	}
	sh(r.t, `cp --reflink=always "$0" "$1"`, m.image, c.image)
	r.cuts = append(r.cuts, c)
}

func (r *rounds) do(a lifecycle.Action) {
	_, err := r.primary.Do(r.t.Context(), a, r.primary.look(a.Volumes), time.Now())
	must(r.t, err)
}

func (r *rounds) round(ctx context.Context, group []string, written ...string) {
	for _, name := range written {
		path, err := r.primary.Store.Path(name)
		r.files[name] = strings.Repeat(fmt.Sprintln(name, len(r.content)), 50000)
		must(r.t, err, os.WriteFile(filepath.Join(path, "file"), []byte(r.files[name]), 0o600))
	}
	ancestors := map[string]*lifecycle.Lineage{}
	for i, l := range r.primary.look(group) {
		ancestors[group[i]] = &lifecycle.Lineage{Heads: []string{l.Head.Snapshot}, Acked: map[string]string{"copy": l.Head.Snapshot}}
	}
	r.do(lifecycle.Action{Kind: lifecycle.Snapshot, Volumes: group, Ancestors: ancestors})
	r.cut(r.primary, "after its ledger", false)
	commit := lifecycle.Commit{Heads: map[string]lifecycle.Position{}, Lineages: map[string]*lifecycle.Lineage{}}
	for i, l := range r.primary.look(group) {
		commit.Heads[group[i]], commit.Lineages[group[i]], r.content[l.Head.Snapshot] = l.Head, l.Lineage, r.files[group[i]]
	}
	for i, l := range r.primary.look(group) {
		name, base := group[i], r.copy.look(group)[i].Head.Snapshot
		if base == l.Head.Snapshot {
			continue
		}
		must(r.t, r.copy.ExpectCommit(commit, true))
		var stream bytes.Buffer
		must(r.t, r.primary.Store.Send(ctx, name, l.Head.Snapshot, base, &stream))
		_, err := r.copy.Store.Receive(ctx, name, &midway{&stream, stream.Len() / 2, func() {
			must(r.t, r.copy.store.Sync()) // as for another volume
			r.cut(r.copy, "amid "+name, false)
		}})
		must(r.t, err)
		r.cut(r.copy, "after "+name, name == written[len(written)-1])
	}
	must(r.t, r.copy.Commit(commit, nil))
	r.cut(r.copy, "after its ledger", false)
	for i, l := range r.primary.look(r.names) {
		must(r.t, r.copy.Trim(ctx, r.names[i]))
		r.do(lifecycle.Action{Kind: lifecycle.Prune, Volumes: r.names[i : i+1], Snapshots: l.Snapshots[:len(l.Snapshots)-1]})
	}
	for _, m := range []*machine{r.primary, r.copy} {
		must(r.t, m.store.Sync())
		r.cut(m, "after pruning", false)
	}
}

// cutBeforeSaving adds the step between the snapshots and the ledger, with a spare file that is half overwritten.
func (r *rounds) cutBeforeSaving(m *machine) {
	save := m.Ledger.save
	m.Ledger.save = func(c Content) error {
		must(r.t, overwrite(filepath.Join(m.dir, "ledger.json.spare"), bytes.Repeat([]byte("?"), block)))
		r.cut(m, "amid its ledger", m == r.primary)
		r.saves++
		return save(c)
	}
}

// After a power cut at any step of a round, a peer has the heads that it acknowledged last, or all of the next ones.
// Each snapshot is whole.
func TestPowerCuts(t *testing.T) {
	privileged.Require(t)
	// The disks are files on a btrfs, which copies them as they are at one moment.
	below, dir := filepath.Join(t.TempDir(), "below.img"), t.TempDir()
	sh(t, `truncate -s 2G "$0"; mkfs.btrfs -q "$0"; mount -o loop,nobarrier "$0" "$1"; cd "$1"
		for disk in primary copy; do truncate -s 170M $disk; mkfs.ext4 -q -b 4096 -J size=4 $disk; done`, below, dir)
	defer func() { must(t, unix.Unmount(dir, unix.MNT_DETACH)) }()
	r := &rounds{t: t, names: []string{"a", "b"}, primary: boot(t, dir+"/primary"), copy: boot(t, dir+"/copy"),
		files: map[string]string{}, content: map[string]string{}}
	must(t, r.primary.Store.Create(t.Context(), "a", 0), r.primary.Store.Create(t.Context(), "b", 0))
	r.do(lifecycle.Action{Kind: lifecycle.Activate, Volumes: r.names, Epochs: []int{1, 1}, Sizes: []int64{0, 0}})
	r.cutBeforeSaving(r.primary)
	r.cutBeforeSaving(r.copy)
	for i, round := range []struct {
		group, written string
		saves          bool
	}{
		{"a b", "a b", true}, {"a b", "a b", true}, {"a b", "a b", true}, {"a b", "a b", false}, {"a b", "a b", false},
		{"a b", "a", true}, {"a b", "a", false}, {"a", "a", false}, {"a b", "a b", true},
	} {
		r.saves = 0
		if r.round(t.Context(), strings.Fields(round.group), strings.Fields(round.written)...); r.saves > 0 != round.saves {
			t.Errorf("round %d, %+v, writes %d ledgers", i, round, r.saves)
		}
	}
	r.primary.off() // their images have the same IDs
	r.copy.off()

	for n, c := range r.cuts {
		m := boot(t, c.image)
		if heads := m.heads(r.names); !c.allows(heads) {
			t.Errorf("cut %d, %s: the heads are\n%swant\n%s", n, c.when, heads, c.heads)
		}
		for i, l := range m.look(r.names) {
			for _, id := range l.Snapshots {
				path, missing := m.store.Find(r.names[i], id)
				if data, err := os.ReadFile(filepath.Join(path, "file")); string(data) != r.content[id] {
					t.Errorf("cut %d, %s: snapshot %s has other content: %v", n, c.when, id, errors.Join(missing, err))
				}
			}
		}
		m.off()
	}
}
