package facts

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"

	"github.com/rundigitalplatform/rookery/internal/peerhttp"
)

// The routes. With ?peer=NAME, the peer of that name answers, and only for itself.
const (
	SurveyPath = prefix + "site/survey"
	PullPath   = prefix + "site/pulls"
	RemovePath = prefix + "site/removals"
	loadPath   = prefix + "images"
	prefix     = "/rookery/v1/"
)

var (
	// ErrForbidden is the answer to a caller who is no administrator.
	ErrForbidden = errors.New("this needs an administrator's kubeconfig")
	// ErrNotRookery is the answer of a server that lacks the route.
	ErrNotRookery = errors.New("the server is not Rookery")
)

// Client asks a peer. It may be used concurrently.
type Client struct {
	Base string // https://host:port
	HTTP *http.Client
}

// Survey asks one peer, or with an empty name all that run pods. The answers are sorted by name.
func (c *Client) Survey(ctx context.Context, peer string, q Question) (all []Peer, err error) {
	err = c.call(ctx, SurveyPath, peer, q, &all)
	return all, err
}

// Pull has a peer get an image, and blocks until it has it.
func (c *Client) Pull(ctx context.Context, peer string, p Pull) (image Image, err error) {
	err = c.call(ctx, PullPath, peer, p, &image)
	return image, err
}

// Remove has a peer remove images.
func (c *Client) Remove(ctx context.Context, peer string, r Removal) (removed Removed, err error) {
	err = c.call(ctx, RemovePath, peer, r, &removed)
	return removed, err
}

// Load gives an image archive to one peer, or with an empty name to all that are alive.
func (c *Client) Load(ctx context.Context, peer string, archive io.Reader) error {
	path := loadPath + "?peer=" + url.QueryEscape(peer)
	answer, err := peerhttp.At(c.Base, c.HTTP).Open(ctx, http.MethodPost, path, io.NopCloser(archive))
	if err != nil {
		return explain(err)
	}
	defer answer.Body.Close()
	var failures []error
	for results := json.NewDecoder(answer.Body); ; {
		var result struct{ Peer, Error string }
		switch err := results.Decode(&result); {
		case errors.Is(err, io.EOF):
			return errors.Join(failures...)
		case err != nil:
			return fmt.Errorf("read the answer of %s: %w", c.Base, err)
		case result.Error != "":
			failures = append(failures, fmt.Errorf("%s: %s", result.Peer, result.Error))
		}
	}
}

// FillVolume unpacks a tar archive into an empty volume that no pod uses.
func (c *Client) FillVolume(ctx context.Context, volume string, archive io.Reader) error {
	path := prefix + "archives/" + url.PathEscape(volume)
	return explain(peerhttp.At(c.Base, c.HTTP).Call(ctx, http.MethodPut, path, io.NopCloser(archive), nil))
}

func (c *Client) call(ctx context.Context, path, peer string, request, answer any) error {
	path += "?peer=" + url.QueryEscape(peer)
	return explain(peerhttp.At(c.Base, c.HTTP).Call(ctx, http.MethodPost, path, request, answer))
}

func explain(err error) error {
	switch refusal, refused := errors.AsType[*peerhttp.Refusal](err); {
	case refused && refusal.Code == http.StatusForbidden:
		return ErrForbidden
	case refused && refusal.Code == http.StatusNotFound && refusal.Reason == "":
		return ErrNotRookery
	}
	return err
}
