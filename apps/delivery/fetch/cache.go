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

// maxCached is at how many files the cache begins anew, after some hundred commits. That takes the place of `git gc`.
const maxCached = 2000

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
	var files, size int64
	return filepath.WalkDir(c.dir, func(path string, e fs.DirEntry, err error) error {
		if err != nil || e.IsDir() {
			return err
		}
		if strings.HasPrefix(e.Name(), "tmp_") {
			return os.Remove(path)
		}
		info, err := e.Info()
		if err != nil {
			return err
		}
		if files, size = files+1, size+info.Size(); files > maxCached || size > maxBytes {
			return errors.New("the cache is full")
		}
		return nil
	})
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
		err = c.receive(demultiplex(request.Capabilities, response), len(request.Haves) > 0)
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

// receive stores a pack. go-git computes the name of each object from its content. A thin pack has changes to objects
// of the cache, and go-git can take it only as single objects.
func (c *cache) receive(pack io.Reader, thin bool) error {
	if !thin {
		return packfile.UpdateObjectStorage(c.objects, pack)
	}
	file, err := os.CreateTemp(c.dir, "tmp_")
	if err != nil {
		return err
	}
	defer os.Remove(file.Name())
	defer file.Close()
	size, err := io.Copy(file, pack)
	if err != nil {
		return err
	}
	parser, err := packfile.NewParserWithStorage(packfile.NewScanner(io.NewSectionReader(file, 0, size)), c.objects)
	if err == nil {
		_, err = parser.Parse()
	}
	if err != nil {
		return fmt.Errorf("%w: %w", errObject, err)
	}
	return nil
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
		// Only from a thin pack does Git leave out the files of a commit that is not a parent of one in the pack.
		if err := request.Capabilities.Set(capability.ThinPack); err != nil {
			return nil, err
		}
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
