// Package apply brings a bundle to a running site, for `rookery bundle apply`. Nothing changes until all of the bundle
// is verified and the site has what it leaves out. Each step after that may be interrupted and repeated.
package apply

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"sync"

	"github.com/rundigitalplatform/rookery/admin/bundle"
	"github.com/rundigitalplatform/rookery/admin/bundle/trust"
	"github.com/rundigitalplatform/rookery/admin/machines"
	"github.com/rundigitalplatform/rookery/admin/machines/fleet"
)

// Question asks a peer which of these it has.
type Question struct {
	Images []bundle.Image `json:"images,omitempty"`
	Layers []string       `json:"layers,omitempty"`
}

// Stock is its answer.
type Stock struct {
	Arch string `json:"arch"`
	// Images are the ids of those that it has with all their names, and keeps.
	Images []string `json:"images,omitempty"`
	Layers []string `json:"layers,omitempty"`
	// Moved are the tags that name another image there.
	Moved []string `json:"moved,omitempty"`
}

// Peers reaches each peer by its name.
type Peers interface {
	Survey(ctx context.Context, peer string, q Question) (Stock, error)
	Layer(ctx context.Context, peer, digest string) (io.ReadCloser, error)
	// Load gives it a docker archive, with its images' names by digest, by id.
	Load(ctx context.Context, peer string, digests map[string][]string, archive io.Reader) error
	// Release leaves images to its garbage collection.
	Release(ctx context.Context, peer string, ids []string) error
	// Accepts returns its architecture if it would take the bundle's program. Update returns when it has, and restarts.
	Accepts(ctx context.Context, peer string, header bundle.Header) (arch string, err error)
	Update(ctx context.Context, peer string, header bundle.Header, program io.Reader) error
}

// Site is where a bundle goes.
type Site struct {
	Status func(context.Context) (fleet.Status, error)
	Peers  Peers
	Trust  trust.Store

	Add         bool // a bundle of another name than the site's earlier ones is welcome
	KeepVersion bool // no peer is updated
	// ImagesOnly loads the images that peers lack, and does nothing else. The serial number does not matter then.
	ImagesOnly bool

	Out   io.Writer      // is told each step, a line each
	Meter machines.Meter // may be nil
}

// Bundle is one that is unpacked, and whole.
type Bundle struct {
	bundle.Info
	Header bundle.Header
	Dir    string
}

// Has reports whether the bundle has a part of that name.
func (b Bundle) Has(part string) bool {
	_, ok := b.Part(part)
	return ok
}

// Archives are the images to load. One stands for all those of format 1.
func (b Bundle) Archives() []bundle.Image {
	if b.Has(bundle.ImageArchive) {
		return []bundle.Image{{Arch: b.Arch, Names: []string{"all images"}}}
	}
	return b.Images
}

// Archive opens one of [Bundle.Archives], and returns the names by digest, by id, that it lacks.
func (b Bundle) Archive(image bundle.Image) (io.ReadCloser, map[string][]string, error) {
	if b.Has(bundle.ImageArchive) {
		archive, err := os.Open(filepath.Join(b.Dir, bundle.ImageArchive))
		return archive, b.Digests, err
	}
	return bundle.Blobs(b.Dir).Archive(image), map[string][]string{image.ID: image.Digests}, nil
}

// Unpack reads the bundle at path into dir, which nobody else may write to. It reads no further than to the signature
// of one that the site refuses. From here on the file is not needed.
func (s Site) Unpack(ctx context.Context, path, dir string) (b Bundle, err error) {
	err = bundle.ReadFile(path, s.Meter, func(r *bundle.Reader) error {
		b = Bundle{r.Info, r.Header, dir}
		if _, err := s.admit(ctx, b); err != nil {
			return err
		}
		return r.Unpack(dir)
	})
	return b, err
}

// admit says why the site refuses a bundle. verified is false if it trusts no key, and so takes any.
func (s Site) admit(ctx context.Context, b Bundle) (verified bool, err error) {
	keys, err := s.Trust.Keys(ctx)
	if err == nil && len(keys) > 0 {
		err = b.Trusted(keys)
	}
	if err != nil || s.ImagesOnly {
		return err == nil && len(keys) > 0, err
	}
	records, err := s.Trust.Records(ctx)
	if err != nil {
		return false, err
	}
	return len(keys) > 0, records.Admit(b.Info, b.Header.Digest(), s.Add)
}

// Run carries out a plan. files is called last, to hand its files over.
func (s Site) Run(ctx context.Context, p *Plan, files func(context.Context) error) error {
	if _, err := s.admit(ctx, p.Bundle); err != nil { // the question may have been open for long
		return err
	}
	if s.ImagesOnly {
		return s.loadImages(ctx, p)
	}
	record, err := s.record(ctx, p.Bundle, false)
	if err != nil {
		return err
	}
	if err := s.loadImages(ctx, p); err != nil {
		return err
	}
	if err := s.updatePeers(ctx, p); err != nil {
		return err
	}
	if _, err := s.record(ctx, p.Bundle, false); err != nil { // a newer bundle may have come at another peer
		return err
	}
	if err := files(ctx); err != nil {
		return err
	}
	for _, peer := range p.surveyed {
		if len(record.Spent) == 0 {
			break
		}
		if err := s.Peers.Release(ctx, peer, record.Spent); err != nil {
			return fmt.Errorf("%s: release the images of earlier bundles: %w", peer, err)
		}
	}
	_, err = s.record(ctx, p.Bundle, !p.Partial)
	return err
}

// record notes that the bundle has begun, or is complete, unless the site refuses it by now.
func (s Site) record(ctx context.Context, b Bundle, complete bool) (record trust.Record, err error) {
	if b.Name == "" {
		return record, nil
	}
	err = s.Trust.Update(ctx, b.Name, func(all trust.Records) (trust.Record, error) {
		if record = all.Begin(b.Info, b.Header.Digest()); complete {
			record.Complete, record.Spent = true, nil
		}
		return record, all.Admit(b.Info, b.Header.Digest(), s.Add)
	})
	return record, err
}

// loadImages sends one image after the other, each to its peers side by side.
func (s Site) loadImages(ctx context.Context, p *Plan) error {
	for _, load := range p.Loads {
		fmt.Fprintf(s.Out, "loading %s\n", load)
		var all sync.WaitGroup
		errs := make([]error, len(load.Peers))
		for i, peer := range load.Peers {
			all.Go(func() {
				if err := s.load(ctx, p.Bundle, load.Image, peer); err != nil {
					errs[i] = fmt.Errorf("%s: load %s: %w", peer, load.Image, err)
				}
			})
		}
		all.Wait()
		if err := errors.Join(errs...); err != nil {
			return err
		}
	}
	return nil
}

func (s Site) load(ctx context.Context, b Bundle, image bundle.Image, peer string) error {
	archive, digests, err := b.Archive(image)
	if err != nil {
		return err
	}
	defer archive.Close()
	return s.Peers.Load(ctx, peer, digests, archive)
}

func (s Site) updatePeers(ctx context.Context, p *Plan) error {
	var names []string
	for _, update := range p.Updates {
		names = append(names, update.Peer)
	}
	send := func(ctx context.Context, peer string) error {
		part, _ := p.ProgramFor(p.Updates[slices.Index(names, peer)].Arch) // the peer has found it
		program, err := os.Open(filepath.Join(p.Dir, part.Name))
		if err != nil {
			return err
		}
		defer program.Close()
		count, done := s.Meter.Start(bundle.Program, part.Size)
		defer done()
		return s.Peers.Update(ctx, peer, p.Header, io.TeeReader(program, count))
	}
	serves := func(ctx context.Context, peer string) error {
		_, err := s.Peers.Survey(ctx, peer, Question{})
		return err
	}
	return fleet.Replace{Version: p.Version, Status: s.Status, Send: send, Serves: serves, Out: s.Out}.Run(ctx, names)
}
