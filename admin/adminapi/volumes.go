package adminapi

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"

	"k8s.io/apiserver/pkg/authentication/user"
	"k8s.io/apiserver/pkg/endpoints/request"

	"github.com/rundigitalplatform/rookery/internal/peerhttp"
	"github.com/rundigitalplatform/rookery/internal/printable"
	"github.com/rundigitalplatform/rookery/volume/damage"
	"github.com/rundigitalplatform/rookery/volume/inventory"
	"github.com/rundigitalplatform/rookery/volume/session"
)

// Volumes is what is asked of this peer about the cluster's own persistent volumes.
type Volumes struct {
	List func(context.Context) ([]inventory.Volume, error)
	// Kept lists kept data, and Discard deletes that with an ID.
	Kept    func(context.Context) (inventory.KeptData, error)
	Discard func(ctx context.Context, id string) error
	// Costs are what a promotion of a volume would begin with.
	Costs func(ctx context.Context, volume string) (inventory.Promotion, error)
	// Scrub has all peers read their volumes and copies, and waits for them.
	Scrub func(context.Context) []inventory.Scrub
	// Pools lists the pools of all peers, and ChangePool adds one to this peer or has it removed.
	Pools      func(context.Context) ([]inventory.Pool, error)
	ChangePool func(name string, how PoolChange) error
	// Home is the peer that has the files of a volume.
	Home func(ctx context.Context, volume string) (string, error)
	// Read writes a tar archive of the files that this peer has, Fill unpacks one into an empty volume.
	Read func(ctx context.Context, volume string, w io.Writer) error
	Fill func(ctx context.Context, volume string, r io.Reader) error
	// Restic saves and restores volumes in the repository of backups.
	Restic Restic
	// Mount answers the sessions of mounted volumes.
	Mount http.Handler
}

// leftOutTrailer carries a [damage.LeftOut] to a client that has readsTrailer in its query. Earlier versions would take
// the archive for whole.
const leftOutTrailer, readsTrailer = "Rookery-Left-Out", "trailer"

// failureTrailer carries the error that has ended an archive to a client that has readsFailure in its query. For other
// clients the connection is broken instead.
const failureTrailer, readsFailure = "Rookery-Failure", "failure"

// sessionParameter has the [session] of a request for an archive. Earlier versions ignore it.
const sessionParameter = "session"

// readVolume answers with a tar archive, from the peer that has the volume.
func (s *Server) readVolume(w http.ResponseWriter, r *http.Request) {
	name := r.PathValue("volume")
	r = r.WithContext(session.With(r.Context(), r.URL.Query().Get(sessionParameter)))
	home, err := s.Volumes.Home(r.Context(), name)
	if err != nil {
		s.reply(w, nil, err)
		return
	}
	w.Header().Set("Trailer", leftOutTrailer+", "+failureTrailer)
	out := &started{ResponseWriter: w}
	if home == s.Self {
		err = s.Volumes.Read(r.Context(), name, out)
	} else {
		err = s.passOn(r.Context(), home, name, out)
	}
	switch left, partly := errors.AsType[*damage.LeftOut](err); {
	case err == nil:
	case partly && r.URL.Query().Has(readsTrailer):
		w.Header().Set(leftOutTrailer, left.Files)
	case !out.yes:
		s.reply(w, nil, err)
	case r.URL.Query().Has(readsFailure):
		w.Header().Set(failureTrailer, printable.Short(err.Error(), 1000))
	default: // who asked has a part, and must not take it for the whole
		s.Log.Warn("the archive of a volume is not complete", "volume", name, "err", err)
		panic(http.ErrAbortHandler)
	}
}

// started notes that an answer has begun.
type started struct {
	http.ResponseWriter
	yes bool
}

func (w *started) Write(b []byte) (int, error) {
	w.yes = true
	return w.ResponseWriter.Write(b)
}

func (s *Server) passOn(ctx context.Context, peer, volume string, w io.Writer) error {
	c, err := s.peer(peer)
	if err != nil {
		return err
	}
	body, err := c.ReadVolume(ctx, volume)
	if err != nil {
		return err
	}
	defer body.Close()
	_, err = io.Copy(w, body)
	return err
}

// fillVolume unpacks a tar archive on the peer that has the volume.
func (s *Server) fillVolume(w http.ResponseWriter, r *http.Request) {
	ctx, name := withOriginalUser(r), r.PathValue("volume")
	home, err := s.Volumes.Home(ctx, name)
	if err == nil && home == s.Self {
		err = s.Volumes.Fill(ctx, name, r.Body)
	} else if err == nil {
		var c *Client
		if c, err = s.peer(home); err == nil {
			err = c.FillVolume(ctx, name, r.Body)
		}
	}
	s.reply(w, struct{}{}, err)
}

// originalUser is the query parameter in which a peer names the user whose archive it forwards.
const originalUser = "user"

// withOriginalUser returns a request's context with that user, for the operation's record. Only a peer is believed.
func withOriginalUser(r *http.Request) context.Context {
	sender, known := request.UserFrom(r.Context())
	if name := r.URL.Query().Get(originalUser); name != "" && known && slices.Contains(sender.GetGroups(), user.NodesGroup) {
		return request.WithUser(r.Context(), &user.DefaultInfo{Name: name})
	}
	return r.Context()
}

// Volumes lists the persistent volumes.
func (c *Client) Volumes(ctx context.Context) (all []inventory.Volume, err error) {
	err = c.call(ctx, http.MethodGet, "volumes", &all)
	return all, err
}

// VolumesIn lists the volumes of a namespace. It needs only the right to list the claims there.
func (c *Client) VolumesIn(ctx context.Context, namespace string) (all []inventory.Volume, err error) {
	err = c.call(ctx, http.MethodGet, "namespaces/"+url.PathEscape(namespace)+"/volumes", &all)
	return all, err
}

// Scrub has all peers read their volumes and copies, and mend what is damaged. It waits for them.
func (c *Client) Scrub(ctx context.Context) (all []inventory.Scrub, err error) {
	err = c.call(ctx, http.MethodPost, "scrub", &all)
	return all, err
}

// ReadVolume returns a tar archive of a volume's files, which the caller closes. Reading fails if it is cut off,
// and ends with a [damage.LeftOut] if it lacks files.
func (c *Client) ReadVolume(ctx context.Context, volume string) (io.ReadCloser, error) {
	query := url.Values{readsTrailer: {""}, readsFailure: {""}, sessionParameter: {session.Of(ctx)}}
	resp, err := c.open(ctx, http.MethodGet, "archives/"+url.PathEscape(volume)+"?"+query.Encode(), nil)
	if err != nil {
		return nil, err
	}
	return archiveBody{resp.Body, resp}, nil
}

// archiveBody says what it means that an answer is cut off: the protocol's error does not.
type archiveBody struct {
	io.ReadCloser
	of *http.Response
}

func (b archiveBody) Read(p []byte) (int, error) {
	n, err := b.ReadCloser.Read(p)
	if err == io.EOF && b.of.Trailer.Get(failureTrailer) != "" {
		return n, errors.New(b.of.Trailer.Get(failureTrailer))
	}
	if err == io.EOF && b.of.Trailer.Get(leftOutTrailer) != "" {
		return n, &damage.LeftOut{Files: b.of.Trailer.Get(leftOutTrailer)}
	}
	if err != nil && err != io.EOF && !errors.Is(err, context.Canceled) {
		err = fmt.Errorf("the volume's peer has stopped sending its files: `rookery status` or its log says why (%w)", err)
	}
	return n, err
}

// FillVolume unpacks a tar archive into an empty volume that no pod uses.
func (c *Client) FillVolume(ctx context.Context, volume string, archive io.Reader) error {
	path := "archives/" + url.PathEscape(volume)
	if sender, forwarded := request.UserFrom(ctx); forwarded {
		path += "?" + originalUser + "=" + url.QueryEscape(sender.GetName())
	}
	resp, err := c.open(ctx, http.MethodPut, path, io.NopCloser(archive))
	if errors.As(err, new(*peerhttp.Unanswered)) && ctx.Err() == nil {
		return fmt.Errorf("%w\nRun the command again when that peer is back: no pod sees an incomplete copy", err)
	}
	if err != nil {
		return err
	}
	return resp.Body.Close()
}
