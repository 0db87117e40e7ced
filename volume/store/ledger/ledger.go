// Package ledger keeps beside a peer's volumes what their data is ([lifecycle.Entry]), and carries out the actions of
// package lifecycle that change the disk. Their steps are in an order that a crash may end anywhere.
//
// Package copies calls it, and lets one caller at a time at each volume.
package ledger

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"sync"

	"github.com/rundigitalplatform/rookery/volume/lifecycle"
)

// Content is all that a ledger has.
type Content struct {
	Version int `json:"version"`
	// Adopted: the data from before there was a ledger has its entries.
	Adopted bool                       `json:"adopted,omitempty"`
	Entries map[string]lifecycle.Entry `json:"entries"`
	// Implicit are the volumes whose head is their newest snapshot, if that is later than the one of their saved entry.
	Implicit map[string]bool `json:"implicit,omitempty"`
	// Sets has, for implicit volumes that move on together, all their names, sorted and apart by commas. A snapshot of
	// one counts only if each has one of that moment.
	Sets map[string]string `json:"sets,omitempty"`
}

func (c Content) clone() Content {
	entries, implicit, sets := make(map[string]lifecycle.Entry, len(c.Entries)+1), map[string]bool{}, map[string]string{}
	maps.Copy(entries, c.Entries)
	maps.Copy(implicit, c.Implicit)
	maps.Copy(sets, c.Sets)
	c.Entries, c.Implicit, c.Sets = entries, implicit, sets
	return c
}

const version = 1

// Ledger is the entries of a peer's volumes, by name. Its methods may be called concurrently.
type Ledger struct {
	save func(Content) error

	changing sync.Mutex // held while it is saved
	unsaved  bool       // implicit heads have advanced since
	unsure   bool       // a save has failed, so it is not known which volumes are implicit on the disk
	closed   bool       // see [Ledger.Flush]

	mu      sync.Mutex
	content Content
}

// New returns a ledger that is saved by a function, which keeps all of the content or nothing.
func New(content Content, save func(Content) error) *Ledger {
	return &Ledger{content: content, save: save}
}

// Open reads the ledger in a file, which need not exist yet.
func Open(path string) (*Ledger, error) {
	content := Content{Version: version}
	data, err := os.ReadFile(path)
	if err == nil {
		err = json.Unmarshal(data, &content)
	}
	switch {
	case err != nil && !errors.Is(err, fs.ErrNotExist):
		return nil, fmt.Errorf("read %s: %w. Move it away: the volumes are then taken as they are on the disk", path, err)
	case content.Version > version:
		return nil, fmt.Errorf("%s was written by a later version of rookery: install that", path)
	}
	f := &file{path: path}
	return New(content, func(c Content) error {
		data, err := json.Marshal(c)
		if err == nil {
			err = f.replace(data)
		}
		if err != nil {
			return fmt.Errorf("write %s: %w", path, err)
		}
		return nil
	}), nil
}

// Content is what there is now. The caller must not change it.
func (l *Ledger) Content() Content {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.content
}

// Change changes all entries at once. It writes nothing if they stay the same. A head that it changes is not implicit.
func (l *Ledger) Change(change func(*Content)) error {
	l.changing.Lock()
	defer l.changing.Unlock()
	before := l.Content()
	next := before.clone()
	if change(&next); next.Adopted == before.Adopted && maps.Equal(next.Entries, before.Entries) {
		return nil
	}
	for name := range before.Implicit {
		if was, is := before.Entries[name], next.Entries[name]; is.Head != was.Head || is.Writable != was.Writable {
			next.unmark(name)
		}
	}
	return l.write(next)
}

// write is called with changing.
func (l *Ledger) write(next Content) error {
	if err := l.save(next); err != nil {
		l.unsure = l.unsure || !maps.Equal(next.Implicit, l.Content().Implicit) || !maps.Equal(next.Sets, l.Content().Sets)
		return err
	}
	l.unsaved, l.unsure = false, false
	l.set(next)
	return nil
}

func (l *Ledger) set(next Content) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.content = next
}

// each changes the entries of some volumes at once.
func (l *Ledger) each(names []string, change func(i int, e *lifecycle.Entry)) error {
	return l.Change(func(c *Content) {
		for i, name := range names {
			e := c.Entries[name]
			change(i, &e)
			c.Entries[name] = e
		}
	})
}
