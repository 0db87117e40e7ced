package facts

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
)

// The routes. With ?peer=NAME, the peer of that name answers, and only for itself.
const (
	SurveyPath = prefix + "site/survey"
	PullPath   = prefix + "site/pulls"
	loadPath   = prefix + "images"
	prefix     = "/rookery/v1/"
)

var (
	// ErrForbidden is the answer to a caller who is no administrator.
	ErrForbidden = errors.New("this needs an administrator's kubeconfig")
	// ErrOutdated is the answer of a peer whose version lacks the route.
	ErrOutdated = errors.New("the peer's version is too old for this")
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

// Load gives an image archive to one peer, or with an empty name to all that are alive.
func (c *Client) Load(ctx context.Context, peer string, archive io.Reader) error {
	body, err := c.post(ctx, loadPath, peer, io.NopCloser(archive))
	if err != nil {
		return err
	}
	defer body.Close()
	var failures []error
	for results := json.NewDecoder(body); ; {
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
	body, err := c.send(ctx, http.MethodPut, prefix+"archives/"+url.PathEscape(volume), io.NopCloser(archive))
	if err != nil {
		return err
	}
	return body.Close()
}

func (c *Client) call(ctx context.Context, path, peer string, request, answer any) error {
	text, err := json.Marshal(request)
	if err != nil {
		return err
	}
	body, err := c.post(ctx, path, peer, bytes.NewReader(text))
	if err != nil {
		return err
	}
	defer body.Close()
	if err := json.NewDecoder(body).Decode(answer); err != nil {
		return fmt.Errorf("read the answer of %s: %w", c.Base, err)
	}
	return nil
}

// post returns the body of a successful answer, which the caller closes.
func (c *Client) post(ctx context.Context, path, peer string, body io.Reader) (io.ReadCloser, error) {
	return c.send(ctx, http.MethodPost, path+"?peer="+url.QueryEscape(peer), body)
}

func (c *Client) send(ctx context.Context, method, path string, body io.Reader) (io.ReadCloser, error) {
	request, err := http.NewRequestWithContext(ctx, method, strings.TrimSuffix(c.Base, "/")+path, body)
	if err != nil {
		return nil, err
	}
	response, err := c.HTTP.Do(request)
	if failed := (*url.Error)(nil); errors.As(err, &failed) {
		err = failed.Err
	}
	if err != nil {
		return nil, fmt.Errorf("reach the peer at %s: %w; is rookery running there?", c.Base, err)
	}
	if response.StatusCode == http.StatusOK || response.StatusCode == http.StatusNoContent {
		return response.Body, nil
	}
	defer response.Body.Close()
	return nil, c.failure(response)
}

func (c *Client) failure(response *http.Response) error {
	text, err := io.ReadAll(io.LimitReader(response.Body, 64<<10))
	var told struct{ Error string }
	switch {
	case response.StatusCode == http.StatusForbidden:
		return ErrForbidden
	case err != nil:
		return fmt.Errorf("%s answered %s: %w", c.Base, response.Status, err)
	case json.Unmarshal(text, &told) == nil && told.Error != "":
		return errors.New(told.Error)
	case response.StatusCode == http.StatusNotFound:
		return ErrOutdated
	}
	return fmt.Errorf("%s answered %s: %s", c.Base, response.Status, bytes.TrimSpace(text))
}
