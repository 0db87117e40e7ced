package exchange

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"
	goruntime "runtime"
	"slices"
	"time"

	"github.com/rundigitalplatform/rookery/internal/peerhttp"
	"github.com/rundigitalplatform/rookery/internal/stall"
	"github.com/rundigitalplatform/rookery/node/images"
	"github.com/rundigitalplatform/rookery/runtime"
)

const (
	// maxAsked bounds what a pull costs a large cluster.
	maxAsked = 20
	// askTimeout is for a peer that has just gone, and no image yet: a busy one's engine may take seconds.
	askTimeout = 10 * time.Second
	// others have so long to say that they have the image as well.
	laterOffers = 100 * time.Millisecond
	// stalled is after how long without a byte another peer is asked for the rest.
	stalled = 20 * time.Second
	// maxAnswer bounds what a peer says of an image, in bytes: registries take configurations of 4 MiB.
	maxAnswer = 16 << 20
)

// answer is an offer with what the image consists of.
type answer struct {
	images.Offer
	runtime.ImageContent
}

type offered struct {
	peer    string
	foreign string // its architecture, if that is not this machine's
	answer
}

// ask returns the offers of other peers, the quickest first; those for another architecture apart.
func (x *Exchange) ask(ctx context.Context, w images.Wanted) (out, foreign []offered) {
	out, foreign, _ = x.askAll(ctx, w)
	return out, foreign
}

// askAll is ask that also names the peers which have failed to answer. These are complete only if there is no offer.
func (x *Exchange) askAll(ctx context.Context, w images.Wanted) (out, foreign []offered, failed []string) {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	peers := x.cfg.Peers(w.Ref)
	peers = peers[:min(maxAsked, len(peers))]
	answers, failures := make(chan *offered, len(peers)), make(chan string, len(peers))
	for _, peer := range peers {
		go func() {
			a, err := x.askOne(ctx, peer, w)
			if err != nil {
				x.cfg.Logger.Debug("ask a peer for an image", "peer", peer, "image", w.Ref, "err", err)
				if peerhttp.Status(err) != http.StatusNotFound {
					failures <- peer
				}
				answers <- nil
				return
			}
			answers <- &a
		}()
	}
	var enough <-chan time.Time
	for range peers {
		select {
		case a := <-answers:
			if a != nil && a.foreign != "" {
				foreign = append(foreign, *a)
			} else if a != nil {
				out = append(out, *a)
				if enough == nil {
					enough = time.After(laterOffers)
				}
			}
		case <-enough:
			return out, foreign, nil
		}
	}
	for len(failures) > 0 {
		failed = append(failed, <-failures)
	}
	slices.Sort(failed)
	return out, foreign, failed
}

func (x *Exchange) askOne(ctx context.Context, peer string, w images.Wanted) (a offered, err error) {
	err = peerhttp.Named(peer, x.cfg.Do).Limit(maxAnswer).Call(ctx, http.MethodPost, Prefix+"offers", w, &a.answer)
	if err != nil {
		return a, err
	}
	a.peer = peer
	a.foreign, err = foreignOf(a.Config)
	return a, err
}

// foreignOf is an image's architecture; empty if that is this machine's, or none.
func foreignOf(config []byte) (string, error) {
	var image struct{ Architecture string }
	if err := json.Unmarshal(config, &image); err != nil {
		return "", fmt.Errorf("read the image's configuration: %w", err)
	}
	if image.Architecture == goruntime.GOARCH {
		return "", nil
	}
	return image.Architecture, nil
}

func (x *Exchange) open(ctx context.Context, peer, path string) (*http.Response, error) {
	return peerhttp.Named(peer, x.cfg.Do).Open(ctx, http.MethodGet, Prefix+path, nil)
}

// here reads a layer that this peer has already, of another image.
func (x *Exchange) here(ctx context.Context, digest string, offset int64) (io.ReadCloser, error) {
	return x.cfg.Engine.OpenLayer(ctx, digest, offset)
}

// at reads a layer of another peer.
func (x *Exchange) at(peer string) source {
	return func(ctx context.Context, digest string, offset int64) (io.ReadCloser, error) {
		resp, err := stall.Request(ctx, stalled, func(ctx context.Context) (*http.Response, error) {
			return x.open(ctx, peer, fmt.Sprintf("layers/%s?from=%d", url.PathEscape(digest), offset))
		})
		if err != nil {
			return nil, err
		}
		return resp.Body, nil
	}
}
