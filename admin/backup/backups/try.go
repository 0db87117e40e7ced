package backups

import (
	"context"
	"crypto/rand"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"

	"github.com/rundigitalplatform/rookery/api/adminwire"
	"github.com/rundigitalplatform/rookery/internal/peerhttp"
)

// try proves that every living peer can use the destinations of p, and that they are the same for all. It notes in p
// what they are mounted on.
func (s *Site) try(ctx context.Context, p *plan) (warnings []string, err error) {
	peers := append(s.cfg.Roster.Living(), s.cfg.Self)
	slices.Sort(peers)
	if owner, _ := p.directory(); owner != "" && !slices.Contains(peers, owner) {
		return nil, fmt.Errorf("%s is not one of the running peers (%s). To use a NAS, mount its share on every peer, "+
			"and name that path", owner, strings.Join(peers, ", "))
	}
	request, found := probe{Plan: *p, ID: rand.Text()}, []finding{}
	defer func() { warnings = append(warnings, s.cleanUp(context.WithoutCancel(ctx), request, found)...) }()
	for _, peer := range peers { // in turn: each has to see the files of those before it
		f, err := s.ask(ctx, peer, request)
		if err != nil {
			return nil, err
		}
		if found = append(found, f); f.Failure != "" {
			break
		}
	}
	if warnings, err = p.accept(found); err != nil {
		return nil, err
	}
	for _, peer := range s.cfg.Roster.Known() {
		if !slices.Contains(peers, peer) {
			warnings = append(warnings, peer+" is down, so the destination was not tried from there.")
		}
	}
	return warnings, nil
}

func (s *Site) cleanUp(ctx context.Context, request probe, found []finding) (warnings []string) {
	request.Remove = true
	for _, f := range found {
		if !f.Wrote {
			continue
		}
		if _, err := s.ask(ctx, f.Peer, request); err != nil {
			warnings = append(warnings, fmt.Sprintf("A test file was not deleted, so old backups may not be either: %v.", err))
		}
	}
	return warnings
}

func (s *Site) ask(ctx context.Context, peer string, request probe) (f finding, err error) {
	ctx, cancel := context.WithTimeout(ctx, 2*probeTime)
	defer cancel()
	if peer == s.cfg.Self {
		f, err = s.probe(ctx, request)
	} else {
		err = peerhttp.Named(peer, s.cfg.Do).Call(ctx, http.MethodPost, adminwire.Prefix+probeRoute, request, &f)
	}
	if err != nil {
		return f, fmt.Errorf("on %s: %w", peer, err)
	}
	return f, nil
}

// accept judges what the peers have found, in the order in which they were asked, and takes their mount points.
func (p *plan) accept(found []finding) (warnings []string, _ error) {
	_, dir := p.directory()
	var writers []finding
	var lacking []string
	for _, f := range found {
		switch {
		case f.Failure != "":
			return nil, fmt.Errorf("on %s: %s", f.Peer, f.Failure)
		case f.Missing:
			lacking = append(lacking, f.Peer)
		case f.Repository != found[0].Repository && lacking == nil:
			return nil, fmt.Errorf("%s is another repository on %s than on %s: mount the same share on every peer",
				p.restic(), f.Peer, found[0].Peer)
		case f.Wrote:
			writers = append(writers, f)
		}
	}
	if len(writers) == 0 {
		return nil, fmt.Errorf("there is no directory %s on %s: mount its disk or share, or create it",
			dir, strings.Join(lacking, ", "))
	}
	if len(lacking) > 0 {
		return nil, fmt.Errorf("there is no directory %s on %s: mount the share on every peer, or use the disk of one "+
			"peer, as %s:%[1]s", dir, strings.Join(lacking, ", "), writers[0].Peer)
	}
	mounts := map[string]string{}
	maps.Copy(mounts, p.Mounts) // for peers that are down
	for i, f := range writers {
		if mounts[f.Peer] = f.Mount; f.Sees <= i {
			return nil, fmt.Errorf("%s on %s does not have the files that %s writes: name storage that all peers share, "+
				"or the disk of one peer, as PEER:/PATH", p.To, f.Peer, writers[0].Peer)
		}
	}
	if i := slices.IndexFunc(found, func(f finding) bool { return len(f.Risks) > 0 }); i >= 0 {
		warnings = append(warnings, fmt.Sprintf("%s. Prefer %s.", strings.Join(found[i].Risks, "; "), betterPlace))
	}
	p.Mounts = mounts
	return warnings, nil
}
