package mounts

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"

	v1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/api/reply"
	"github.com/rundigitalplatform/rookery/volume/files/fileops"
	"github.com/rundigitalplatform/rookery/volume/inventory"
)

// keptRoute, with the name that kept data has in the stores, leads to its files. It is a route of its own because an
// earlier version would ignore a parameter, and answer with the live volume's files.
const keptRoute = "rookery/v1/kept-files"

var (
	errHolderAway   = errors.New("it has stopped answering")
	errKeptReadOnly = reply.BadRequest("the files of kept data can only be listed and read")
)

// keptFile carries out a request for kept data on the peer that has the newest of it.
func (s *Server) keptFile(ctx context.Context, r fileops.Request) (none fileops.File, _ io.ReadCloser, _ error) {
	k, err := s.findKept(ctx, r)
	if err != nil {
		return none, nil, err
	}
	holder := k.Peers[0]
	if holder == s.cfg.Self {
		return s.readKept(ctx, k.Name, r)
	}
	return s.ask(ctx, remote{peer: holder, route: []string{keptRoute, k.Name}, has: "the kept data", gone: func() error {
		if !s.cfg.Peers()[holder].Alive {
			return errHolderAway
		}
		return nil
	}}, r)
}

func (s *Server) findKept(ctx context.Context, r fileops.Request) (none inventory.Kept, _ error) {
	all, err := s.cfg.Kept(ctx, r.Namespace+"/"+r.Name)
	if err != nil {
		return none, fmt.Errorf("list kept data: %w", err)
	}
	i := slices.IndexFunc(all, func(k inventory.Kept) bool { return k.ID == r.Kept })
	if i < 0 {
		return none, reply.Errorf(http.StatusNotFound,
			"no peer that answers has kept data %q of this volume: `rookery volumes kept` lists what there is", r.Kept)
	}
	return all[i], nil
}

// readKept carries out a request for the kept data that has a name in this peer's stores.
func (s *Server) readKept(ctx context.Context, name string, r fileops.Request) (f fileops.File, _ io.ReadCloser, err error) {
	open := func(ctx context.Context, _ *v1.PersistentVolume, g *grant) error {
		dir, err := s.cfg.Copier.KeptFiles(ctx, name)
		if err == nil {
			g.dir, g.fenced, g.yields, g.undo = dir.Path, dir.Intact, func() error { return nil }, append(g.undo, dir.Close)
		}
		return err
	}
	switch err = checkPath(r.Path); {
	case err != nil:
	case hasContent(r.Op):
		return s.read(ctx, nil, r, open)
	case r.Op == fileops.Summary:
		f, err = s.summary(ctx, nil, r, open)
	default:
		err = errKeptReadOnly
	}
	return f, nil, err
}

// serveKept answers a peer on [keptRoute].
func (s *Server) serveKept(w http.ResponseWriter, r *http.Request) {
	req, err := parse(r, false)
	if err != nil {
		reply.JSON(w, nil, err)
		return
	}
	f, content, err := s.readKept(r.Context(), req.Name, req)
	s.respond(w, req, f, content, err)
}

// keptVersions has one for each kept data of a claim, without its File. If they cannot be listed, it has one with why.
func (s *Server) keptVersions(ctx context.Context, r fileops.Request) (all []fileops.Version) {
	kept, err := s.cfg.Kept(ctx, r.Namespace+"/"+r.Name)
	if err != nil {
		return []fileops.Version{{Point: "kept data", Error: err.Error()}}
	}
	for _, k := range slices.Backward(kept) {
		version := fileops.Version{Point: fileops.KeptPrefix + k.ID, Snapshot: fileops.KeptPrefix + k.ID, At: k.Since}
		if k.At != nil {
			version.At = *k.At
		}
		all = append(all, version)
	}
	return all
}

// diff carries out Diff. The two peers walk their trees at the same time, and it runs on any.
func (s *Server) diff(ctx context.Context, r fileops.Request) (none fileops.Difference, err error) {
	if r.Kept == "" {
		return none, reply.BadRequest("name the kept data to compare the volume with: kept=ID")
	}
	r.Op = fileops.Index
	_, kept, err := s.File(ctx, r)
	if err != nil {
		return none, err
	}
	defer func() { err = errors.Join(err, kept.Close()) }()
	r.Kept = ""
	_, live, err := s.File(ctx, r)
	if err != nil {
		return none, err
	}
	defer func() { err = errors.Join(err, live.Close()) }()
	return fileops.Compare(kept, live)
}
