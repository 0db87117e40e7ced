package fetch

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/go-git/go-billy/v5/osfs"
	"github.com/go-git/go-git/v5/plumbing"
	gitcache "github.com/go-git/go-git/v5/plumbing/cache"
	"github.com/go-git/go-git/v5/plumbing/format/packfile"
	"github.com/go-git/go-git/v5/plumbing/protocol/packp"
	"github.com/go-git/go-git/v5/plumbing/protocol/packp/capability"
	"github.com/go-git/go-git/v5/plumbing/protocol/packp/sideband"
	"github.com/go-git/go-git/v5/storage/filesystem"
)

// maxPacks is after how many downloads the cache begins anew. That takes the place of `git gc`.
const maxPacks = 50

// cache is a shallow, bare clone without references.
type cache struct {
	dir       string
	temporary bool
	marker    string // the file that has last; its name depends on the repository
	objects   *filesystem.Storage
	// last is the commit that was downloaded last, with all its files; zero if there is none.
	last plumbing.Hash
}

func openCache(dir, url string) (*cache, error) {
	c := &cache{dir: filepath.Join(dir, "git"), temporary: dir == ""}
	if c.temporary {
		var err error
		if c.dir, err = os.MkdirTemp("", "rookery-git-"); err != nil {
			return nil, err
		}
	}
	c.marker = filepath.Join(c.dir, fmt.Sprintf("last-%x", sha256.Sum256([]byte(url))))
	last, err := os.ReadFile(c.marker)
	if err == nil {
		err = c.tidy()
	}
	if err != nil || !plumbing.IsHash(string(last)) { // whatever is wrong with it, it is only a cache
		return c, c.empty()
	}
	c.last = plumbing.NewHash(string(last))
	c.open()
	if c.objects.HasEncodedObject(c.last) != nil {
		return c, c.empty()
	}
	return c, nil
}

func (c *cache) open() {
	options := filesystem.Options{MaxOpenDescriptors: 8, LargeObjectThreshold: 1 << 20}
	c.objects = filesystem.NewStorageWithOptions(osfs.New(c.dir), gitcache.NewObjectLRU(8*gitcache.MiByte), options)
}

// tidy removes what an interrupted download has left. It is an error if the rest is too much.
func (c *cache) tidy() error {
	dir := filepath.Join(c.dir, "objects", "pack")
	entries, err := os.ReadDir(dir)
	var size int64
	for _, e := range entries {
		var info fs.FileInfo
		if strings.HasPrefix(e.Name(), "tmp_") {
			err = os.Remove(filepath.Join(dir, e.Name()))
		} else if info, err = e.Info(); err == nil {
			size += info.Size()
		}
		if err != nil {
			return err
		}
	}
	if len(entries) > 2*maxPacks || size > maxBytes { // each pack has an index
		return errors.New("the cache is full")
	}
	return err
}

func (c *cache) empty() error {
	if c.objects != nil {
		if err := c.objects.Close(); err != nil {
			return err
		}
	}
	c.last = plumbing.ZeroHash
	c.open()
	return errors.Join(os.RemoveAll(c.dir), os.MkdirAll(c.dir, 0o700))
}

func (c *cache) close() error {
	err := c.objects.Close()
	if c.temporary {
		err = errors.Join(err, os.RemoveAll(c.dir))
	}
	return err
}

// download gets the objects of a target that the cache lacks.
func (c *cache) download(ctx context.Context, s session, refs *packp.AdvRefs, t target) error {
	if c.last == t.commit && c.objects.HasEncodedObject(t.object) == nil {
		return nil
	}
	request, err := c.ask(refs, t)
	if err != nil {
		return err
	}
	response, err := s.pack(ctx, request)
	if err == nil {
		defer response.Close()
		// go-git computes the name of each object from its content.
		err = packfile.UpdateObjectStorage(c.objects, demultiplex(request.Capabilities, response))
	}
	switch {
	case err != nil && t.label == "":
		return fmt.Errorf("download commit %.7s (is it pushed?): %w", t.commit, err)
	case err != nil:
		return fmt.Errorf("download %s: %w", t.label, err)
	}
	if c.objects.HasEncodedObject(t.commit) != nil && t.label == "" {
		return fmt.Errorf("no branch or tag has the commit %s: push it, or name another", t.commit)
	}
	c.last = t.commit
	return os.WriteFile(c.marker, []byte(t.commit.String()), 0o600)
}

// ask is the request for one commit without its history, less what the last one has.
func (c *cache) ask(refs *packp.AdvRefs, t target) (*packp.UploadPackRequest, error) {
	can := refs.Capabilities.Supports
	request := packp.NewUploadPackRequestFromCapabilities(refs.Capabilities)
	request.Wants = []plumbing.Hash{t.object}
	tips := slices.Collect(maps.Values(refs.References))
	if t.label == "" && !slices.Contains(tips, t.object) && !can(capability.AllowReachableSHA1InWant) {
		request.Wants = tips // the server gives an older commit only with all history
		return request, nil
	}
	if !can(capability.Shallow) {
		return request, nil
	}
	request.Depth = packp.DepthCommits(1)
	if !c.last.IsZero() && c.last != t.object {
		request.Haves, request.Shallows = []plumbing.Hash{c.last}, []plumbing.Hash{c.last}
	}
	return request, request.Capabilities.Set(capability.Shallow)
}

func demultiplex(agreed *capability.List, response io.Reader) io.Reader {
	switch {
	case agreed.Supports(capability.Sideband64k):
		return sideband.NewDemuxer(sideband.Sideband64k, response)
	case agreed.Supports(capability.Sideband):
		return sideband.NewDemuxer(sideband.Sideband, response)
	}
	return response
}
