package identity

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
)

// gossipRingFile has the [GossipKeys] as JSON, once a rotation has begun. It is one file, so that it is exchanged by one
// rename; gossip.key is then a copy of the first key, so that no retired key stays on the disk.
const gossipRingFile = "gossip-ring.key"

// GossipKeys are the keys that a peer accepts for gossip, 32 bytes each. It sends with the first.
type GossipKeys struct {
	// Serial grows with each step of a rotation; 0: the key that the peer has had from the beginning.
	Serial int64    `json:"serial"`
	Keys   [][]byte `json:"keys"`
}

// Equal compares the serial numbers, the keys and their order.
func (g GossipKeys) Equal(o GossipKeys) bool {
	return g.Serial == o.Serial && slices.EqualFunc(g.Keys, o.Keys, bytes.Equal)
}

func (g GossipKeys) validate() error {
	if len(g.Keys) < 1 || len(g.Keys) > 2 || slices.ContainsFunc(g.Keys, func(key []byte) bool { return len(key) != 32 }) {
		return errors.New("it does not have one or two keys of 32 bytes")
	}
	return nil
}

func readGossip(l *loader) GossipKeys {
	if _, err := os.Stat(filepath.Join(l.dir, gossipRingFile)); errors.Is(err, fs.ErrNotExist) {
		return GossipKeys{Keys: [][]byte{read(l, "gossip.key", parseGossip)}}
	}
	return read(l, gossipRingFile, func(data []byte) (g GossipKeys, err error) {
		if err := json.Unmarshal(data, &g); err != nil {
			return g, err
		}
		return g, g.validate()
	})
}

// GossipKey is a copy of the 32 bytes that encrypt gossip.
func (id *Identity) GossipKey() []byte { return bytes.Clone(id.GossipKeys().Keys[0]) }

// GossipKeys are those that are accepted now. The caller must not change them.
func (id *Identity) GossipKeys() GossipKeys { return *id.gossip.Load() }

// GossipKeysChanged gets a value after the keys have changed. It is for one receiver.
func (id *Identity) GossipKeysChanged() <-chan struct{} { return id.gossipChanged }

// SetGossipKeys replaces the keys. They are on disk before anybody is told.
func (id *Identity) SetGossipKeys(keys GossipKeys) error {
	id.mu.Lock()
	defer id.mu.Unlock()
	return id.setGossipKeys(keys)
}

// AdvanceGossipKeys is SetGossipKeys if keys have a higher serial number than this peer's, and does nothing otherwise.
func (id *Identity) AdvanceGossipKeys(keys GossipKeys) error {
	id.mu.Lock()
	defer id.mu.Unlock()
	if keys.Serial <= id.GossipKeys().Serial {
		return nil
	}
	return id.setGossipKeys(keys)
}

func (id *Identity) setGossipKeys(keys GossipKeys) error {
	if err := keys.validate(); err != nil {
		return fmt.Errorf("accept a ring of gossip keys: %w", err)
	}
	if !keys.Equal(id.GossipKeys()) {
		data, err := json.Marshal(keys)
		if err != nil {
			return fmt.Errorf("encode gossip keys: %w", err)
		}
		if err := WriteFileAtomic(id.pki(gossipRingFile), data); err != nil {
			return err
		}
		id.gossip.Store(&keys)
		select {
		case id.gossipChanged <- struct{}{}:
		default: // the receiver has yet to look
		}
	}
	// Also if nothing has changed: the last call may have been cut off here.
	if err := replace(id.pki("gossip.key"), []byte(base64.StdEncoding.EncodeToString(keys.Keys[0])+"\n")); err != nil {
		return err
	}
	return id.keepSpare()
}
