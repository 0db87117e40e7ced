// Package bundles is both ends of /rookery/v1/bundles/, by which `rookery bundle apply` reaches each peer through the
// one that it talks to. Package admin/bundle/apply decides what is sent.
package bundles

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"log/slog"
	"net/http"
	"net/http/httputil"
	"net/url"
	goruntime "runtime"
	"slices"

	"github.com/rundigitalplatform/rookery/admin/bundle"
	"github.com/rundigitalplatform/rookery/admin/bundle/apply"
	"github.com/rundigitalplatform/rookery/admin/machines/selfupdate"
	"github.com/rundigitalplatform/rookery/runtime"
)

// Images are this peer's. [node.Agent] has them.
type Images interface {
	KeptImages(ctx context.Context) (all []runtime.Image, stays func(id string) bool)
	LoadImageWithDigests(ctx context.Context, archive io.Reader, digests map[string][]string) error
	ReleaseImages(ctx context.Context, ids []string)
}

// Server answers for this peer, and passes on what is for another. Package peer/routes/access decides who may ask.
type Server struct {
	Self      string
	Remote    func(ctx context.Context, peer string) (*url.URL, http.RoundTripper, error)
	Images    Images
	OpenLayer func(ctx context.Context, digest string, offset int64) (io.ReadCloser, error)
	// Program is replaced by one that one of the site's Keys has signed. nil: none is taken.
	Program *selfupdate.Program
	Keys    func(context.Context) ([]bundle.PublicKey, error)
	Log     *slog.Logger
}

// Handler returns the HTTP handler of s.
func (s *Server) Handler() http.Handler {
	mux := http.NewServeMux()
	handle := func(method, step string, own func(http.ResponseWriter, *http.Request) error) {
		mux.HandleFunc(method+" "+selfupdate.Prefix+"{peer}/"+step, func(w http.ResponseWriter, r *http.Request) {
			answer := own
			if r.PathValue("peer") != s.Self {
				answer = s.forward
			}
			if err := answer(w, r); err != nil {
				http.Error(w, err.Error(), http.StatusInternalServerError)
			}
		})
	}
	handle(http.MethodPost, "survey", s.survey)
	handle(http.MethodGet, "layers/{digest}", s.layer)
	handle(http.MethodPost, "image", s.image)
	handle(http.MethodPost, "release", s.release)
	handle(http.MethodPost, "program", s.program)
	return mux
}

// forward asks the peer that is meant, in this one's name.
func (s *Server) forward(w http.ResponseWriter, r *http.Request) error {
	base, transport, err := s.Remote(r.Context(), r.PathValue("peer"))
	if err != nil {
		return err
	}
	proxy := httputil.ReverseProxy{
		Transport: transport, ErrorLog: slog.NewLogLogger(s.Log.Handler(), slog.LevelDebug),
		Rewrite: func(out *httputil.ProxyRequest) {
			out.SetURL(base)
			out.Out.Header = http.Header{} // the user's token is for this peer alone
		},
		ErrorHandler: func(w http.ResponseWriter, _ *http.Request, err error) {
			http.Error(w, s.Self+" cannot reach it: "+err.Error(), http.StatusBadGateway)
		},
	}
	proxy.ServeHTTP(w, r)
	return nil
}

func (s *Server) survey(w http.ResponseWriter, r *http.Request) error {
	var q apply.Question
	if _, err := selfupdate.ReadBody(r.Body, &q); err != nil {
		return err
	}
	here, stays := s.Images.KeptImages(r.Context())
	stock := apply.Stock{Arch: goruntime.GOARCH}
	for _, want := range q.Images {
		for _, have := range here {
			if have.ID == want.ID && stays(have.ID) && covers(have.Names, want.Names) && covers(have.Digests, want.Digests) {
				stock.Images = append(stock.Images, want.ID)
			}
			for _, name := range want.Names {
				if want.Arch == stock.Arch && have.ID != want.ID && slices.Contains(have.Names, name) {
					stock.Moved = append(stock.Moved, name)
				}
			}
		}
	}
	for _, digest := range q.Layers {
		switch layer, err := s.OpenLayer(r.Context(), digest, 0); {
		case err == nil:
			layer.Close()
			stock.Layers = append(stock.Layers, digest)
		case !errors.Is(err, runtime.ErrNotFound):
			return err
		}
	}
	return json.NewEncoder(w).Encode(stock)
}

func covers(have, want []string) bool {
	return !slices.ContainsFunc(want, func(name string) bool { return !slices.Contains(have, name) })
}

func (s *Server) layer(w http.ResponseWriter, r *http.Request) error {
	layer, err := s.OpenLayer(r.Context(), r.PathValue("digest"), 0)
	if err != nil {
		return err
	}
	defer layer.Close()
	if _, err := io.Copy(w, layer); err != nil { // the client sees it by the digest
		s.Log.Warn("a layer was not sent to its end", "layer", r.PathValue("digest"), "err", err)
	}
	return nil
}

func (s *Server) image(_ http.ResponseWriter, r *http.Request) error {
	var digests map[string][]string
	archive, err := selfupdate.ReadBody(r.Body, &digests)
	if err != nil {
		return err
	}
	return s.Images.LoadImageWithDigests(r.Context(), archive, digests)
}

func (s *Server) release(_ http.ResponseWriter, r *http.Request) error {
	var ids []string
	if _, err := selfupdate.ReadBody(r.Body, &ids); err != nil {
		return err
	}
	s.Images.ReleaseImages(r.Context(), ids)
	return nil
}

func (s *Server) program(w http.ResponseWriter, r *http.Request) error {
	if s.Program == nil {
		return errors.New("this peer is part of another program, and cannot replace that")
	}
	s.Program.Serve(w, r, s.Keys, s.Log)
	return nil
}
