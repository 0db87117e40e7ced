package bindmount

import (
	"crypto/rand"
	"errors"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/moby/sys/mountinfo"
	"golang.org/x/sys/unix"
)

// paused has a folder paused beside two programs, which each write once: "open" has a file open, and "anew"
// waits in its open. Each leaves its verdict in a file NAME.done. sh has its working directory beside the folder.
func paused(t *testing.T) (p *Pause, a *Anchor, r *Revoker, sh func(string)) {
	if groups, _ := mountinfo.GetMounts(mountinfo.FSTypeFilter("cgroup2")); len(groups) == 0 {
		t.Skip("this machine has no control groups of version 2")
	}
	dir, a, r := bound(t)
	p, sh = &Pause{Group: "rookery-test-" + rand.Text()}, shell(t, dir)
	t.Cleanup(func() {
		sh(`echo >&9`)
		_, err := p.Set(nil, nil)
		must(t, err)
	})
	sh(`mkfifo ready go; exec 8<>ready 9<>go
(exec 3>>data/open; echo >&8; read -u 9; echo late >&3; echo $? >open.done) & open=$!; read -u 8`)
	frozen, err := p.Set([]Target{{Anchor: a}}, nil)
	if p.opens == nil {
		t.Skip(err)
	} else if err != nil || len(frozen) == 0 {
		t.Fatal(frozen, err)
	}
	sh(`(echo late >data/sub/f; echo $? >anew.done) 2>/dev/null & anew=$!`)
	for deadline := time.Now().Add(time.Minute); !p.opens.waits(); time.Sleep(time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatal("an open for writing does not wait")
		}
	}
	_, err = p.Set([]Target{{Anchor: a, ReadOnly: true}}, nil)
	must(t, err)
	sh(`echo >&9; grep old data/sub/f && ls data && ! rm data/sub/f && ! mkdir data/d && touch pool/v/by-a-pod`)
	sh(`sleep 0.2; test ! -e open.done -a ! -e anew.done -a ! -s data/open`)
	return p, a, r, sh
}

func (g *openGate) waits() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return len(g.waiting) > 0
}

func TestWritersGoOnAfterAPause(t *testing.T) {
	p, a, _, sh := paused(t)
	must(t, a.Show(strings.TrimSuffix(a.mount.Mountpoint, "bound/folder/v")+"data", "source"))
	_, err := p.Set(nil, []*Anchor{a})
	must(t, err)
	sh(`wait; test "$(cat open.done anew.done data/open data/sub/f | xargs)" = "0 0 late late" && mkdir data/d`)
}

func TestWritersFailAfterAFailover(t *testing.T) {
	p, a, r, sh := paused(t)
	_, err := p.Set([]Target{{Anchor: a, ReadOnly: true, Outdated: true}}, nil)
	must(t, err)
	sh(`wait $anew; grep 1 anew.done`)
	must(t, r.Hide(a))
	sh(`! ls data && kill -9 $open && { wait; grep old pool/v/sub/f && test ! -s pool/v/open; }`)
	must(t, r.Recall(a))
}

// A working directory is no reason to freeze a program. Another process can end the pause.
func TestAnIdleFolderIsReadOnlyInAPause(t *testing.T) {
	dir, a, _ := bound(t)
	sh, docker := shell(t, dir+"/data"), shell(t, dir, "unshare", "-m")
	docker(`mount --bind data/sub part`)
	p := &Pause{Group: "rookery-test-" + rand.Text()}
	frozen, err := p.Set([]Target{{Anchor: a, ReadOnly: true}}, nil)
	if p.opens == nil {
		t.Skip(err)
	}
	if err := errors.Join(err, p.opens.close()); err != nil || len(frozen) > 0 {
		t.Fatal(frozen, err)
	}
	sh(`! rm sub/f && cat sub/f`)
	docker(`! rm part/f && cat part/f`)
	_, err = (&Pause{Group: p.Group}).Set(nil, []*Anchor{a})
	must(t, err)
	sh(`touch new`)
	docker(`rm part/f`)
}

func TestOpenFlags(t *testing.T) {
	openat := strconv.Itoa(unix.SYS_OPENAT)
	for _, tt := range []struct {
		call, arch string
		flags      uint64
		known      bool
	}{
		{openat + " 0xffffff9c 0x7ffe 0x441 0x1b6 0x0 0x0 0x7ffe 0x7f00\n", "arm64", 0x441, true},
		{"2 0x7ffe 0x8000 0x1b6 0x0 0x0 0x0 0x7ffe 0x7f00\n", "amd64", 0x8000, true},
		{"2 0x7ffe 0x8000 0x1b6 0x0 0x0 0x0 0x7ffe 0x7f00\n", "arm64", 0, false},
		{"running\n", "amd64", 0, false},
	} {
		if flags, known := openFlags(tt.call, tt.arch); flags != tt.flags || known != tt.known {
			t.Errorf("%q on %s: %#x, %t", tt.call, tt.arch, flags, known)
		}
	}
}
