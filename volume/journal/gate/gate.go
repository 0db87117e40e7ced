// Package gate is the primary's end of a journal. All changes of a synchronous volume pass its [Volume], which puts them
// in one order and has each sync wait for the daemon's word.
//
// A [Gate] runs in a process that outlives the daemon (cmd/mount), behind FUSE. It knows no peers: the daemon reads the
// changes from a feed, and decides when a sync may return (volume/journal/relay).
package gate

import (
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"strings"
	"sync"

	"github.com/rundigitalplatform/rookery/volume/journal"
)

// Mounter lets programs use a volume at a path, which does not exist yet. The gate calls unmount once, when the volume
// takes no more changes. The mounter calls [Volume.Close] if the mount ends by itself.
type Mounter func(v *Volume, at string) (unmount func() error, err error)

// Gate has the volumes of one peer. Its methods may be called concurrently.
type Gate struct {
	dir   string
	mount Mounter

	mounting sync.Mutex // is held while the set of volumes changes

	mu      sync.Mutex // also guards the part of volumes and feeds that says so
	volumes map[string]*Volume
	clients map[io.Closer]bool // that have no feed
	busy    int                // connections
	idle    func()
}

// New returns a gate that mounts volumes in a directory. It calls idle when it has neither a volume nor a connection left.
func New(dir string, mount Mounter, idle func()) *Gate {
	return &Gate{dir: dir, mount: mount, idle: idle, volumes: map[string]*Volume{}, clients: map[io.Closer]bool{}}
}

// infix is in the name of each mount. What follows it is random, so a path never leads to a later mount.
const infix = ".journal-"

// IsMount tells whether a gate has, or once had, a volume at a path.
func IsMount(path string) bool { return strings.Contains(filepath.Base(path), infix) }

// Serve answers a connection of the daemon until it ends, and closes it.
func (g *Gate) Serve(conn Conn) {
	g.update(func() { g.clients[conn] = true; g.busy++ })
	defer g.update(func() { delete(g.clients, conn); g.busy-- })
	defer conn.Close()
	for in := journal.NewReader(conn); ; {
		var r Request
		if in.Message(&r) != nil {
			return
		} else if r.Feed != nil {
			g.update(func() { delete(g.clients, conn) })
			g.feed(conn, in, r.Feed)
			return
		} else if g.reply(conn, g.answer(conn, r)) != nil {
			return
		}
	}
}

// update calls change with mu.
func (g *Gate) update(change func()) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if change(); g.busy+len(g.volumes) == 0 {
		g.idle()
	}
}

func (g *Gate) volume(name string) *Volume {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.volumes[name]
}

func (g *Gate) reply(to io.Writer, failed error) error {
	reply := Reply{Mounts: map[string]string{}}
	if failed != nil {
		reply.Error = failed.Error()
	}
	g.mu.Lock()
	for name, v := range g.volumes {
		reply.Mounts[name] = v.at
	}
	g.mu.Unlock()
	return send(to, reply)
}

func (g *Gate) answer(client io.Closer, r Request) error {
	if r.Serve == "" && r.Unserve == "" {
		return nil
	}
	g.mounting.Lock()
	defer g.mounting.Unlock()
	if v := g.volume(r.Unserve); v != nil {
		return g.remove(v, client)
	} else if r.Serve == "" || g.volume(r.Serve) != nil {
		return nil
	}
	tree, err := journal.OpenTree(r.Dir)
	if err != nil {
		return err
	}
	v := newVolume(g, r.Serve, tree, filepath.Join(g.dir, r.Serve+infix+strings.ToLower(rand.Text()[:8])))
	if v.unmount, err = g.mount(v, v.at); err != nil {
		return errors.Join(fmt.Errorf("mount its journal: %w", err), tree.Close())
	}
	g.update(func() { g.volumes[v.name] = v; g.outdate(client) })
	return nil
}

// remove ends a volume. It is listed until it takes no more changes. Called with mounting.
func (g *Gate) remove(v *Volume, client io.Closer) error {
	v.shut()
	err := errors.Join(v.unmount(), v.Tree.Close())
	g.update(func() { delete(g.volumes, v.name); g.outdate(client) })
	return err
}

// outdate has all clients but one ask again. Called with mu.
func (g *Gate) outdate(but io.Closer) {
	for client := range g.clients {
		if client != but {
			client.Close()
		}
	}
}
