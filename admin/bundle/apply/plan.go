package apply

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/rundigitalplatform/rookery/admin/bundle"
	"github.com/rundigitalplatform/rookery/admin/machines/fleet"
	"github.com/rundigitalplatform/rookery/cluster"
)

// Plan is what a bundle changes beside the objects that its files render to.
type Plan struct {
	Bundle
	// Verified is true if a key that the site trusts has signed it.
	Verified bool
	Loads    []Load
	Updates  []Update
	// Notes say what is left out, or is doubtful. Partial is true if applying it again may do more.
	Notes   []string
	Partial bool

	surveyed []string
}

// Load is an image, and the peers that lack it.
type Load struct {
	Image bundle.Image
	Peers []string
}

// String is as "localhost/app:2 on h1, h2".
func (l Load) String() string { return fmt.Sprintf("%s on %s", l.Image, strings.Join(l.Peers, ", ")) }

// Update is a peer that gets the bundle's program in the place of an older version.
type Update struct{ Peer, Arch, From string }

// Plan asks the peers what they lack, and fetches from them the layers that the bundle leaves out. It changes nothing.
func (s Site) Plan(ctx context.Context, b Bundle) (p *Plan, err error) {
	p = &Plan{Bundle: b}
	if p.Verified, err = s.admit(ctx, b); err != nil {
		return nil, err
	}
	status, err := s.Status(ctx)
	if err != nil {
		return nil, fmt.Errorf("ask for the status: %w", err)
	}
	if !status.Quorum {
		return nil, errors.New("the cluster has no quorum: see `rookery status`")
	}
	if b.Key != "" && !p.Verified {
		p.note("this site trusts no key, so the signature proves nothing: see `rookery bundle trust --help`")
	}
	if err := s.planUpdates(ctx, p, status.Peers); err != nil {
		return nil, err
	}
	if len(p.Updates) > 0 {
		p.note("the peers restart now, whatever a Source's window or hold says; --keep-version leaves that for later")
		p.note("the pods of a peer that takes longer than evict-after to restart are moved to others")
	}
	if len(b.Archives()) == 0 {
		return p, nil
	}
	stocks, err := s.survey(ctx, p, status.Peers)
	if err == nil {
		err = p.planLoads(stocks)
	}
	if err == nil {
		err = s.fetchLeftOut(ctx, p, stocks)
	}
	return p, err
}

func (p *Plan) note(format string, args ...any) {
	if note := fmt.Sprintf(format, args...); !slices.Contains(p.Notes, note) {
		p.Notes = append(p.Notes, note)
	}
}

// planUpdates fails for a peer that runs pods and cannot be updated: the files may need the new version.
func (s Site) planUpdates(ctx context.Context, p *Plan, peers []fleet.Peer) error {
	carried := len(p.Programs()) > 0
	var old []error
	for _, peer := range peers {
		if err := cluster.CheckVersion(peer.Name, peer.Version); err != nil && peer.Alive {
			old = append(old, err)
		}
	}
	for _, peer := range peers {
		if !cluster.Newer(p.Version, peer.Version) {
			continue
		}
		arch, why := "", error(nil)
		optional := true
		switch {
		case s.KeepVersion:
			why = errors.New("that was asked for")
		case !p.Verified:
			why = errors.New("only a bundle that a trusted key has signed updates Rookery")
		case !carried:
			why = fmt.Errorf("the program is in bundle %d or an earlier one", p.Since)
		case !peer.Alive:
			why, optional = fmt.Errorf("it is %s", peer.State), peer.Witness
		case len(old) > 1: // the first to be updated would not start beside the others
			why, optional = old[0], false
		default:
			arch, why = s.Peers.Accepts(ctx, peer.Name, p.Header)
			optional = peer.Witness
		}
		switch {
		case why == nil:
			p.Updates = append(p.Updates, Update{peer.Name, arch, peer.Version})
		case optional:
			p.Partial = p.Partial || carried
			p.note("%s keeps rookery %s instead of %s: %v", peer.Name, peer.Version, p.Version, why)
		default:
			return fmt.Errorf("%s cannot be updated to rookery %s: %w. --keep-version applies the rest",
				peer.Name, p.Version, why)
		}
	}
	return nil
}

// survey asks the peers that live and run pods.
func (s Site) survey(ctx context.Context, p *Plan, peers []fleet.Peer) (map[string]Stock, error) {
	q := Question{Images: p.Images}
	for _, image := range p.Images {
		for _, layer := range image.Layers {
			if !p.Has(bundle.BlobPart(layer)) && !slices.Contains(q.Layers, layer) {
				q.Layers = append(q.Layers, layer)
			}
		}
	}
	stocks := map[string]Stock{}
	for _, peer := range peers {
		switch {
		case peer.Witness:
		case !peer.Alive:
			p.Partial = true
			p.note("%s is %s and gets no images now; it fetches one from the others when a pod needs it", peer.Name, peer.State)
		default:
			stock, err := s.Peers.Survey(ctx, peer.Name, q)
			if err != nil {
				return nil, fmt.Errorf("ask %s for its images: %w", peer.Name, err)
			}
			stocks[peer.Name], p.surveyed = stock, append(p.surveyed, peer.Name)
		}
	}
	return stocks, nil
}

func (p *Plan) planLoads(stocks map[string]Stock) error {
	fits, architectures := false, p.AllArchitectures()
	for _, peer := range p.surveyed {
		stock := stocks[peer]
		if slices.Contains(architectures, stock.Arch) {
			fits = true
		} else {
			p.note("%s is %s, and the bundle has no images for that", peer, stock.Arch)
		}
		for _, tag := range stock.Moved {
			p.note("the tag %s gets another image: running pods keep theirs, and an undo does not move the tag back", tag)
		}
	}
	if !fits {
		return fmt.Errorf("the bundle is for %s, and no peer is: pack it with --arch", strings.Join(architectures, ", "))
	}
	for _, image := range p.Archives() {
		load := Load{Image: image}
		for _, peer := range p.surveyed {
			if stocks[peer].Arch == image.Arch && !slices.Contains(stocks[peer].Images, image.ID) {
				load.Peers = append(load.Peers, peer)
			}
		}
		if len(load.Peers) > 0 {
			p.Loads = append(p.Loads, load)
		}
	}
	return nil
}

// fetchLeftOut completes the images that are to be loaded. A layer that only one peer has is enough.
func (s Site) fetchLeftOut(ctx context.Context, p *Plan, stocks map[string]Stock) error {
	blobs := bundle.Blobs(p.Dir)
	for _, load := range p.Loads {
		for _, layer := range load.Image.Layers {
			var errs []error
			for _, peer := range p.surveyed {
				if !blobs.Has(layer) && slices.Contains(stocks[peer].Layers, layer) {
					errs = append(errs, s.fetch(ctx, peer, layer, blobs))
				}
			}
			if !blobs.Has(layer) {
				lacks := fmt.Errorf("the bundle leaves out the layer %.19s of %s, and no peer can supply it: "+
					"apply bundle %d first, or pack this one without --since", layer, load.Image, p.Since)
				return errors.Join(append(errs, lacks)...)
			}
		}
	}
	return nil
}

func (s Site) fetch(ctx context.Context, peer, digest string, into bundle.Blobs) error {
	layer, err := s.Peers.Layer(ctx, peer, digest)
	if err == nil {
		defer layer.Close()
		count, done := s.Meter.Start("layer from "+peer, 0)
		defer done()
		_, err = into.Add(io.TeeReader(layer, count), digest)
	}
	if err != nil {
		return fmt.Errorf("fetch a layer from %s: %w", peer, err)
	}
	return nil
}

// Show writes the plan for a person.
func (p *Plan) Show(out io.Writer) {
	for _, update := range p.Updates {
		fmt.Fprintf(out, "update %s from rookery %s to %s\n", update.Peer, update.From, p.Version)
	}
	for _, load := range p.Loads {
		fmt.Fprintf(out, "load %s\n", load)
	}
	for _, note := range p.Notes {
		fmt.Fprintf(out, "Note: %s\n", note)
	}
}
