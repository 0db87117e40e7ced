package supervise

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"net/url"
	"os"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/rundigitalplatform/rookery/api/delivery"
	"github.com/rundigitalplatform/rookery/internal/peerhttp"
	"github.com/rundigitalplatform/rookery/internal/stall"
)

// DirectoryPath is where a peer serves the directory of a Source in kube-system, to other peers. The Source's name
// follows. The query has its generation, and the fingerprint that the caller knows. The answer is 304, or a tar file
// with its fingerprint in a header. No path can be asked for that a Source does not name.
const DirectoryPath = "/rookery/v1/sources/directories/"

const (
	fingerprintHeader = "Rookery-Fingerprint"
	// stallTime is for a disk that hangs, or a peer that has stopped answering.
	stallTime = 2 * time.Minute
	// The copy in Job.Dir is called directory-FINGERPRINT.tar.
	copyPrefix, copySuffix = "directory-", ".tar"
)

// ServeHTTP answers below [DirectoryPath].
func (s *Supervisor) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	query := r.URL.Query()
	source, found, err := s.get(delivery.SiteNamespace, strings.TrimPrefix(r.URL.Path, DirectoryPath))
	if !found || strconv.FormatInt(source.Generation, 10) != query.Get("generation") {
		if err = s.cfg.Store.Sync(r.Context()); err == nil {
			source, found, err = s.get(delivery.SiteNamespace, strings.TrimPrefix(r.URL.Path, DirectoryPath))
		}
	}
	var fingerprint string
	var archive io.ReadCloser
	switch {
	case err != nil:
	case !found || source.Spec.Directory == nil || source.Spec.Directory.Peer != s.cfg.Self:
		err = errors.New("no such Source names a directory of this peer")
	default:
		fingerprint, archive, err = s.openHere(r.Context(), source.Source, query.Get("known"))
	}
	if err != nil {
		http.Error(w, err.Error(), http.StatusConflict)
		return
	}
	if archive == nil {
		w.WriteHeader(http.StatusNotModified)
		return
	}
	defer archive.Close()
	w.Header().Set(fingerprintHeader, fingerprint)
	w.Header().Set("Content-Type", "application/x-tar")
	if _, err := io.Copy(w, archive); err != nil {
		s.cfg.Log.Warn("the directory of a Source was not sent", "source", source.String(), "err", err)
		panic(http.ErrAbortHandler) // so that the other side does not take a part for the whole
	}
}

// openHere returns the fingerprint of a directory of this peer, and its tar file unless that is the known one.
// The file system may hang for good, as NFS does: that is left to one goroutine, which the caller does not wait for.
func (s *Supervisor) openHere(ctx context.Context, source *delivery.Source, known string) (string, io.ReadCloser, error) {
	path := source.Spec.Directory.Path
	key := source.Name + ":" + path
	if _, busy := s.reading.LoadOrStore(key, true); busy {
		return "", nil, errors.New("the last read of it has not ended; see whether its file system hangs")
	}
	archive, w := io.Pipe()
	stop := context.AfterFunc(ctx, func() { w.CloseWithError(ctx.Err()) })
	fingerprints := make(chan string, 1)
	go func() {
		err := readDirectory(ctx, path, known, fingerprints, w)
		s.reading.Delete(key)
		stop()
		w.CloseWithError(err)
		close(fingerprints)
	}()
	select {
	case fingerprint, changed := <-fingerprints:
		if changed {
			return fingerprint, archive, nil
		}
	case <-ctx.Done():
		return "", nil, ctx.Err()
	}
	_, err := io.Copy(io.Discard, archive) // there is only the error
	return known, nil, err
}

// readDirectory sends a fingerprint other than the known one, and then writes the tar file.
func readDirectory(ctx context.Context, path, known string, fingerprints chan<- string, w io.Writer) error {
	root, err := os.OpenRoot(path)
	if errors.Is(err, fs.ErrNotExist) {
		return errors.New("it does not exist; if it is on a disk of its own, mount that")
	} else if err != nil {
		return err
	}
	defer root.Close()
	fingerprint, err := tree{root}.settled(ctx, known)
	if err != nil || fingerprint == known {
		return err
	}
	fingerprints <- fingerprint
	return tree{root}.archive(ctx, w, fingerprint)
}

var fingerprintForm = regexp.MustCompile(`^[0-9a-f]{64}$`)

// openThere is openHere on the peer that the Source names.
func (s *Supervisor) openThere(ctx context.Context, source *delivery.Source, known string) (string, io.ReadCloser, error) {
	query := url.Values{"generation": {strconv.FormatInt(source.Generation, 10)}, "known": {known}}
	peer := peerhttp.Named(source.Spec.Directory.Peer, s.cfg.Remote)
	answer, err := peer.Open(ctx, http.MethodGet, DirectoryPath+url.PathEscape(source.Name)+"?"+query.Encode(), nil)
	switch status := peerhttp.Status(err); {
	case status == http.StatusNotModified:
		return known, nil, nil
	case status == http.StatusNotFound:
		return "", nil, errors.New("that peer is a witness; see `rookery peers`")
	case status != 0:
		return "", nil, peerhttp.Plain(err)
	case err != nil:
		return "", nil, fmt.Errorf("%w; see `rookery peers`", err)
	}
	if fingerprint := answer.Header.Get(fingerprintHeader); fingerprintForm.MatchString(fingerprint) {
		return fingerprint, answer.Body, nil
	}
	answer.Body.Close()
	return "", nil, errors.New("that peer sent the directory without a fingerprint; see its log")
}

// copyDirectory brings the copy in dir up to date. It writes nothing while the directory is the same.
func (s *Supervisor) copyDirectory(ctx context.Context, source *delivery.Source, dir string) *delivery.DirectoryCopy {
	ctx, stop := stall.Watch(ctx, stallTime)
	defer stop()
	fingerprint, err := s.refresh(ctx, source, dir)
	if err = stall.Explain(ctx, err); errors.Is(err, stall.ErrStalled) {
		err = fmt.Errorf("reading it made %w; see whether its file system hangs", err)
	}
	if origin := source.Spec.Directory; err != nil {
		return &delivery.DirectoryCopy{Error: fmt.Sprintf("the directory %s on %s: %v", origin.Path, origin.Peer, err)}
	}
	return &delivery.DirectoryCopy{Fingerprint: fingerprint, Archive: copyPrefix + fingerprint + copySuffix}
}

func (s *Supervisor) refresh(ctx context.Context, source *delivery.Source, dir string) (fingerprint string, err error) {
	root, err := os.OpenRoot(dir) // the program may write there, and is not trusted to have left no links
	if err != nil {
		return "", err
	}
	defer root.Close()
	copies, err := fs.Glob(root.FS(), copyPrefix+"*"+copySuffix)
	if err != nil {
		return "", err
	}
	known, open := "", s.openThere
	if len(copies) == 1 {
		known = strings.TrimSuffix(strings.TrimPrefix(copies[0], copyPrefix), copySuffix)
	}
	if source.Spec.Directory.Peer == s.cfg.Self {
		open = s.openHere
	}
	fingerprint, archive, err := open(ctx, source, known)
	if err != nil || archive == nil {
		return fingerprint, err
	}
	defer archive.Close()
	return fingerprint, replace(root, copies, copyPrefix+fingerprint+copySuffix, stall.Reader(ctx, archive))
}

// replace removes the old copies, and stores a new one that has its name only when it is whole and on the disk.
func replace(root *os.Root, old []string, name string, archive io.Reader) error {
	const partial = "directory.partial"
	for _, name := range append(old, partial) {
		if err := root.RemoveAll(name); err != nil {
			return err
		}
	}
	file, err := root.OpenFile(partial, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	if _, err = io.Copy(file, archive); errors.Is(err, io.ErrUnexpectedEOF) {
		err = errors.New("its transfer broke off, as it does when the directory is written meanwhile")
	}
	// The program is another user. Nobody else gets through the directories above.
	if err := errors.Join(err, file.Chmod(0o644), file.Sync(), file.Close()); err != nil {
		return errors.Join(err, root.Remove(partial))
	}
	return root.Rename(partial, name)
}
