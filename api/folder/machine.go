package folder

import (
	"context"
	"crypto/sha256"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"path/filepath"

	"github.com/rundigitalplatform/rookery/internal/peerhttp"
)

// Entry is a folder of this machine.
type Entry struct {
	Namespace string `json:"namespace"`
	Claim     string `json:"claim"`
	Path      string `json:"path"` // absolute, without symlinks
	File      bool   `json:"file,omitempty"`
	State     State  `json:"state,omitempty"` // in a list
	// Writable: a service may write to the single file. Written, in a list: it has, or has it as a database.
	Writable bool `json:"writable,omitempty"`
	Written  bool `json:"written,omitempty"`
	// Wins, in [Machine.Register], says that the path is not the claim's present folder under another name.
	Wins Side `json:"wins,omitempty"`
	// Covered, there too, says that the path has the cover of a lost installation, and the claim that one's data. The
	// folder is then attached at once, and the files in the cover never count as current.
	Covered bool `json:"covered,omitempty"`
}

// Side is the one whose data goes on if a new folder and its volume differ. The other's is kept beside the folder.
type Side string

// The sides.
const (
	TheVolume Side = "volume"
	TheFolder Side = "folder"
)

// Source is that of the folder's mounts in their table.
func (e Entry) Source() string { return SourcePrefix + e.Namespace + "/" + e.Claim }

// Key names the folder among the machine's files.
func (e Entry) Key() string { return e.Namespace + "_" + e.Claim }

// Machine is the daemon that has this data directory. Only root reaches it.
type Machine string

// RunDir has the daemon's sockets and mounts for folders.
func (m Machine) RunDir() string {
	return fmt.Sprintf("/run/rookery-folders-%.4x", sha256.Sum256([]byte(m)))
}

// RecordsDir has a file NAME.json for each folder, which includes its [Entry].
func (m Machine) RecordsDir() string { return filepath.Join(string(m), "folders") }

// Socket is where the daemon answers.
func (m Machine) Socket() string { return filepath.Join(m.RunDir(), "daemon.sock") }

// List returns all folders of the machine.
func (m Machine) List(ctx context.Context) (all []Entry, err error) {
	err = m.call(ctx, http.MethodGet, "/folders", nil, &all)
	return all, err
}

// Register makes a path the folder of a claim, in place of any other machine's. If that claim has never had files, the
// folder's count; otherwise the volume's do, unless e.Wins says not. It creates a path that is missing, and
// is idempotent.
func (m Machine) Register(ctx context.Context, e Entry) error {
	return m.call(ctx, http.MethodPut, "/folders", e, nil)
}

// Compare returns, quoted, the name of a file whose content differs between a path and a claim; "": there is none.
// It changes nothing.
func (m Machine) Compare(ctx context.Context, e Entry) (difference string, err error) {
	err = m.call(ctx, http.MethodPost, "/compare", e, &difference)
	return difference, err
}

// PoolRequest asks for the pool on the disk of a path, which is absolute and has no symlinks.
type PoolRequest struct {
	Path string `json:"path"`
	Add  bool   `json:"add,omitempty"` // create it if it is new
}

// Pool is where a folder's volume belongs on the folder's machine.
type Pool struct {
	Name string `json:"name,omitempty"` // "": the default pool
	Dir  string `json:"dir,omitempty"`
	New  bool   `json:"new,omitempty"` // it did not exist before the request
	// Room is how many bytes fit into it, and without Add also into a copy on another peer.
	Room int64 `json:"room,omitempty"`
	// Unsuited says why it is the default pool although that is on another disk.
	Unsuited string `json:"unsuited,omitempty"`
}

// Pool answers a request.
func (m Machine) Pool(ctx context.Context, q PoolRequest) (p Pool, err error) {
	err = m.call(ctx, http.MethodPost, "/pool", q, &p)
	return p, err
}

// Flush returns when the attached single files of a namespace are equal to those in their claims.
func (m Machine) Flush(ctx context.Context, namespace string) error {
	return m.call(ctx, http.MethodPost, "/flush/"+url.PathEscape(namespace), nil, nil)
}

func (m Machine) call(ctx context.Context, method, path string, body, into any) error {
	dial := func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "unix", m.Socket())
	}
	client := &http.Client{Transport: &http.Transport{DialContext: dial, DisableKeepAlives: true}}
	return peerhttp.At("http://localhost", client).Call(ctx, method, path, body, into)
}
