package cluster

import (
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/rundigitalplatform/rookery/cluster/identity"
)

// A peer is removed while it is away, so its own state never says so. It is told when it asks another one whether it can be
// dialled, and ends for good: with others that were removed it might be a majority of what the cluster was.

// removedFile, in the data directory, has the fingerprint of a key that is known to be removed.
const removedFile = "removed"

var errSelfRemoved = fmt.Errorf("this %w from its cluster: type `rookery reset` here, which deletes its volumes too, and join it again as a new peer", ErrRemoved)

// removedAsks tells whether a connection is that question of a removed peer.
func (p *Port) removedAsks(cs *tls.ConnectionState) bool {
	if cs.NegotiatedProtocol != protocolReach || p.cfg.Alone {
		return false
	}
	name, fingerprint, _ := p.cfg.Identity.VerifyPeer(cs) // its CA may have ended since
	return fingerprint != "" && p.check(name, fingerprint) != nil
}

// tellRemoved answers it, and closes the connection.
func (p *Port) tellRemoved(conn *tls.Conn) {
	defer conn.Close()
	err := errors.Join(
		conn.SetDeadline(time.Now().Add(reachTimeout)),
		json.NewDecoder(io.LimitReader(conn, maxReachBytes)).Decode(new(reachQuestion)),
		json.NewEncoder(conn).Encode(reachAnswer{Why: ErrRemoved.Error(), Removed: true}))
	if err != nil {
		p.cfg.Log.Debug("a peer was not told that it has been removed", "at", conn.RemoteAddr(), "err", err)
	}
}

// noteRemoved returns the error with which this peer ends, now and at each later start.
func (c MembersConfig) noteRemoved() error {
	return errors.Join(errSelfRemoved, identity.WriteFileAtomic(filepath.Join(c.Dir, removedFile), []byte(c.Fingerprint)))
}

func (c MembersConfig) checkRemoved() error {
	key, err := os.ReadFile(filepath.Join(c.Dir, removedFile))
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil
	case err == nil && string(key) == c.Fingerprint:
		return errSelfRemoved
	}
	return err
}

// ForgetRemoval lets the peer in a data directory start again that has heard of its removal: it is all that is left.
func ForgetRemoval(dir string) error { return os.RemoveAll(filepath.Join(dir, removedFile)) }
