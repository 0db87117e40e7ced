package copies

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

// Prefix is that of what peers ask each other about volumes.
const Prefix = "/rookery/v1/volumes/"

// maxAnswer bounds a question and an answer, in bytes: some thousand volumes.
const maxAnswer = 8 << 20

// refusal is the answer of a peer that does not do what it was asked for.
type refusal struct {
	status int
	text   string
}

func (r *refusal) Error() string { return r.text }

// ask asks another peer, and reads its answer into v.
func (c *Copier) ask(ctx context.Context, peer, method, path string, body io.Reader, v any) error {
	req, err := http.NewRequestWithContext(ctx, method, (&url.URL{Scheme: "https", Host: peer, Path: Prefix}).String()+path, body)
	if err != nil {
		return err
	}
	resp, err := c.cfg.Do(peer, req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		text, err := io.ReadAll(io.LimitReader(resp.Body, 4<<10))
		return errors.Join(&refusal{resp.StatusCode, strings.TrimSpace(string(text))}, err)
	}
	if err := json.NewDecoder(io.LimitReader(resp.Body, maxAnswer)).Decode(v); err != nil {
		return fmt.Errorf("read the answer: %w", err)
	}
	return nil
}

// unknown tells whether a peer is of a version that does not know what it was asked for.
func unknown(err error) bool {
	refused := new(refusal)
	return errors.As(err, &refused) && refused.status == http.StatusNotFound
}

// call posts a question as JSON, and reads the answer into v.
func (c *Copier) call(ctx context.Context, peer, path string, question, v any) error {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	body, err := encoded(question)
	if err != nil {
		return err
	}
	return c.ask(ctx, peer, http.MethodPost, path, body, v)
}

func encoded(question any) (io.Reader, error) {
	body, err := json.Marshal(question)
	return bytes.NewReader(body), err
}
