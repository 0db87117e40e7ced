package backups

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/rundigitalplatform/rookery/admin/backup/restic"
	"github.com/rundigitalplatform/rookery/api/reply"
	"github.com/rundigitalplatform/rookery/internal/blobstore"
	"github.com/rundigitalplatform/rookery/internal/host/mountpoint"
)

// probeTime lets a disk spin up, and restic create a repository on a small board.
const probeTime = 40 * time.Second

// probe asks a peer to write a test file to the destination of a plan, or to remove it.
type probe struct {
	Plan   plan   `json:"plan"`
	ID     string `json:"id"`
	Remove bool   `json:"remove,omitempty"`
}

// prefix and a peer's name are that of its test file.
func (p probe) prefix() string { return "rookery-test-" + p.ID + "-" }

// finding is a peer's answer. One that neither wrote nor misses the directory is not the peer that the plan names.
type finding struct {
	Peer       string   `json:"peer"`
	Missing    bool     `json:"missing,omitempty"`
	Wrote      bool     `json:"wrote,omitempty"`
	Sees       int      `json:"sees,omitempty"` // test files, with its own
	Mount      string   `json:"mount,omitempty"`
	Risks      []string `json:"risks,omitempty"`      // why its directories are poor places
	Repository string   `json:"repository,omitempty"` // restic's ID
	Failure    string   `json:"failure,omitempty"`
}

func (s *Site) answerProbe(r *http.Request) (any, error) {
	var request probe
	// Not reply.Read: a later version may send more.
	if err := json.NewDecoder(r.Body).Decode(&request); err != nil {
		return nil, reply.BadRequest("%w", err)
	}
	return s.probe(r.Context(), request)
}

// probe returns in time even if a share hangs.
func (s *Site) probe(ctx context.Context, request probe) (finding, error) {
	ctx, cancel := context.WithTimeout(ctx, probeTime)
	defer cancel()
	f, done := finding{Peer: s.cfg.Self}, make(chan error, 1)
	go func() { done <- s.test(ctx, request, &f) }()
	select {
	case err := <-done:
		if err != nil && !request.Remove { // it may have written all the same
			f.Failure, err = err.Error(), nil
		}
		return f, err
	case <-ctx.Done():
		return finding{}, fmt.Errorf("the destination does not answer within %v: check its server and the network", probeTime)
	}
}

func (s *Site) test(ctx context.Context, request probe, f *finding) error {
	p := request.Plan
	store, err := s.open(p)
	if err != nil {
		return err
	}
	if request.Remove {
		return store.Remove(ctx, request.prefix()+f.Peer)
	}
	for _, dir := range s.directories(p) {
		if err := s.checkPlace(dir); err != nil {
			return err
		}
	}
	if err := write(ctx, store, request, f); err != nil || f.Missing {
		return err
	}
	if f.Repository, err = s.openRestic(ctx, p); err != nil { // second, since it may be inside the destination
		return err
	}
	f.Risks, err = s.risks(p.To, p.Restic)
	return err
}

// write stores this peer's test file, unless the destination is on another peer.
func write(ctx context.Context, store blobstore.Store, request probe, f *finding) (err error) {
	p := request.Plan
	if owner, dir := p.directory(); owner != "" && owner != f.Peer {
		return nil
	} else if dir != "" {
		f.Mount, err = prepare(dir, p.Mounts[f.Peer], "")
		if f.Missing = errors.Is(err, fs.ErrNotExist); f.Missing {
			return nil
		}
		if err != nil {
			return err
		}
	}
	if err := store.Put(ctx, request.prefix()+f.Peer, strings.NewReader("\n"), 1); err != nil {
		return err
	}
	f.Wrote = true
	files, err := store.List(ctx)
	for _, file := range files {
		if strings.HasPrefix(file.Name, request.prefix()) {
			f.Sees++
		}
	}
	return err
}

// openRestic returns the ID of the plan's repository, which it creates if need be; "": the plan has none.
func (s *Site) openRestic(ctx context.Context, p plan) (string, error) {
	if p.Restic == "" {
		return "", nil
	}
	access, err := p.restic().Access()
	if err == nil && filepath.IsAbs(p.Restic) {
		_, err = prepare(p.Restic, "", p.To)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) { // which Open explains
		return "", err
	}
	opened, err := restic.Repository{Access: access, Dir: s.cfg.ResticDir}.Open(ctx)
	return opened.ID, err
}

// prepare returns the mount point of a directory. It creates the last part of its path, but not on the root file system,
// where a missing directory is more likely a disk that is not mounted; unless it is in one that was tried.
func prepare(dir, was, tried string) (point string, err error) {
	if point, err = mountpoint.Of(dir, was); err != nil {
		return "", err
	}
	if _, err = os.Stat(dir + "/."); errors.Is(err, unix.ENOTDIR) {
		return "", fmt.Errorf("%s is not a directory: name another", dir)
	} else if errors.Is(err, fs.ErrNotExist) && (point != "/" || filepath.Join(dir, "..") == filepath.Clean(tried)) {
		err = os.Mkdir(dir, 0o700)
	}
	return point, err
}
