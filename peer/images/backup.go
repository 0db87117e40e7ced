package images

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/rundigitalplatform/rookery/admin/backup"
	"github.com/rundigitalplatform/rookery/cluster"
	"github.com/rundigitalplatform/rookery/node/images"
	"github.com/rundigitalplatform/rookery/runtime"
)

const (
	// listTime bounds what a backup waits for the peers' engines.
	listTime = 2 * time.Minute
	// maxMissing bounds the names in a backup that anybody can write into a pod.
	maxMissing = 100
)

// Exchange reaches the images of all peers. Package node/images/exchange has one.
type Exchange interface {
	Loaded(ctx context.Context, peer, ref string) (images.Offer, runtime.ImageContent, error)
	OpenConfig(ctx context.Context, id string) (io.ReadCloser, error)
	OpenLayer(ctx context.Context, layer runtime.ImageLayer) io.ReadCloser
}

// ForBackup is the cluster's images for package take. All fields are required.
type ForBackup struct {
	Self    string
	Records func() ([]cluster.Peer, error)
	Alive   func(peer string) bool
	// Agent and Content are for this peer's images.
	Agent interface {
		OfferImage(context.Context, images.Wanted) (images.Offer, error)
	}
	Content  func(ctx context.Context, id string) (runtime.ImageContent, error)
	Exchange Exchange
	Log      *slog.Logger
}

// loaded is what a peer has for a reference.
type loaded struct {
	ref string
	images.Offer
	runtime.ImageContent
}

// List returns the images that peers have for these references and have not pulled.
func (f ForBackup) List(ctx context.Context, refs []string) (*backup.Images, error) {
	records, err := f.Records()
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, listTime)
	defer cancel()
	records = slices.DeleteFunc(slices.Clone(records), func(r cluster.Peer) bool { return r.Witness })
	found, failed := make([][]loaded, len(records)), make([]error, len(records))
	var asking sync.WaitGroup
	for i, r := range records {
		asking.Go(func() { found[i], failed[i] = f.ask(ctx, r.Name, withTags(refs)) })
	}
	asking.Wait()
	all, err := merge(refs, slices.Concat(found...))
	for i, r := range records {
		if failed[i] != nil {
			f.Log.Warn("a backup lacks the images that only one peer has", "peer", r.Name, "err", failed[i])
			all.Unasked = append(all.Unasked, r.Name)
		}
	}
	return all, err
}

// withTags adds NAME:TAG for each NAME:TAG@DIGEST, which finds an image without telling whether it has that tag.
func withTags(refs []string) []string {
	all := slices.Clone(refs)
	for _, ref := range refs {
		if name, _, exact := strings.Cut(ref, "@"); exact && strings.LastIndex(name, ":") > strings.LastIndex(name, "/") {
			all = append(all, name)
		}
	}
	slices.Sort(all)
	return slices.Compact(all)
}

// ask returns what a peer has told, also with an error.
func (f ForBackup) ask(ctx context.Context, peer string, refs []string) (found []loaded, failed error) {
	if peer != f.Self && !f.Alive(peer) {
		return nil, errors.New("it is away")
	}
	for _, ref := range refs {
		l, err := f.lookUp(ctx, peer, ref)
		switch {
		case err == nil:
			found = append(found, l)
		case errors.Is(err, runtime.ErrNotFound):
		case errors.Is(err, context.DeadlineExceeded):
			return found, err
		default: // one name that the engine refuses does not hide the others
			failed = fmt.Errorf("look up image %.200s: %w", ref, err)
		}
	}
	return found, failed
}

func (f ForBackup) lookUp(ctx context.Context, peer, ref string) (l loaded, err error) {
	if l.ref = ref; peer != f.Self {
		l.Offer, l.ImageContent, err = f.Exchange.Loaded(ctx, peer, ref)
	} else if l.Offer, err = f.Agent.OfferImage(ctx, images.Wanted{Ref: ref, Loaded: true}); err == nil {
		l.ImageContent, err = f.Content(ctx, l.ID)
	}
	return l, err
}

// merge makes one image of what peers say of the same one. The result is not nil.
func merge(refs []string, found []loaded) (*backup.Images, error) {
	all, byID, had := &backup.Images{}, map[string]backup.Image{}, map[string]bool{}
	union := func(a []string, b ...string) []string {
		return slices.Compact(slices.Sorted(slices.Values(slices.Concat(a, b))))
	}
	for _, l := range found {
		image, known := byID[l.ID]
		if !known {
			var err error
			if image, err = describe(l); err != nil {
				return all, err
			}
		}
		if image.Digests = union(image.Digests, l.Digests...); l.Name != "" {
			image.Names = union(image.Names, l.Name)
		}
		byID[l.ID], had[l.ref] = image, true
	}
	for _, id := range slices.Sorted(maps.Keys(byID)) {
		all.List = append(all.List, byID[id])
	}
	for _, ref := range refs {
		if !had[ref] && strings.HasPrefix(ref, "localhost/") && len(all.Missing) < maxMissing {
			all.Missing = append(all.Missing, fmt.Sprintf("%.400s", ref))
		}
	}
	return all, nil
}

func describe(l loaded) (backup.Image, error) {
	var config struct {
		Architecture string
		Created      time.Time
		Config       struct{ Labels map[string]string }
	}
	if err := json.Unmarshal(l.Config, &config); err != nil {
		return backup.Image{}, fmt.Errorf("read the configuration of image %s: %w", l.ID, err)
	}
	image := backup.Image{
		Config: backup.Blob{Digest: l.ID, Size: int64(len(l.Config))}, Architecture: config.Architecture,
		Created: config.Created, Built: config.Config.Labels[images.LabelBuild] != "",
	}
	for _, layer := range l.Layers {
		image.Layers = append(image.Layers, backup.Blob(layer))
	}
	return image, nil
}

// Open reads a layer, or the configuration of an image, from whichever peer has it. The caller closes it.
func (f ForBackup) Open(ctx context.Context, blob backup.Blob, config bool) (io.ReadCloser, error) {
	if config {
		return f.Exchange.OpenConfig(ctx, blob.Digest)
	}
	return f.Exchange.OpenLayer(ctx, runtime.ImageLayer(blob)), nil
}
