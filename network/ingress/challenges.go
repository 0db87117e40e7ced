package ingress

import (
	"context"
	"net/http"
	"strings"
	"sync"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"

	"github.com/rundigitalplatform/rookery/network/ingress/acme"
)

const (
	challengePath = "/.well-known/acme-challenge/"
	// challengeEvery bounds how often strangers, who may ask for any token, have the API read.
	challengeEvery = time.Second
	// challengeTimeout is for one reading.
	challengeTimeout = 5 * time.Second
)

// challenges are what every peer answers issuers. They are read from the API, for this peer's own
// memory may be a moment behind the leader, who has told the issuer to ask. Who asks waits for a
// reading that begins after that, which is one for all who do.
type challenges struct {
	client kubernetes.Interface

	mu   sync.Mutex
	next *reading  // that has not begun; nil: none is to come
	last time.Time // when one began
}

type reading struct {
	done      chan struct{} // closed when what follows is set
	responses map[string]string
	err       error
}

// response is the one to a token; "" if there is none.
func (c *challenges) response(ctx context.Context, token string) (string, error) {
	c.mu.Lock()
	r := c.next
	if r == nil {
		r = &reading{done: make(chan struct{})}
		c.next = r
		time.AfterFunc(time.Until(c.last.Add(challengeEvery)), func() { c.read(r) })
	}
	c.mu.Unlock()
	select {
	case <-r.done:
		return r.responses[token], r.err
	case <-ctx.Done():
		return "", ctx.Err()
	}
}

func (c *challenges) read(r *reading) {
	c.mu.Lock()
	c.next, c.last = nil, time.Now()
	c.mu.Unlock()
	defer close(r.done)
	ctx, cancel := context.WithTimeout(context.Background(), challengeTimeout)
	defer cancel()
	m, err := c.client.CoreV1().ConfigMaps(metav1.NamespaceSystem).Get(ctx, acme.Challenges, metav1.GetOptions{})
	switch {
	case err == nil:
		r.responses = m.Data
	case !apierrors.IsNotFound(err):
		r.err = err
	}
}

// challenge answers the issuer's question for a token; false: there is no such token, and the
// request is somebody else's. It may come by HTTPS, because issuers follow the redirect of a proxy in front.
func (h *handler) challenge(w http.ResponseWriter, r *http.Request) bool {
	token, ok := strings.CutPrefix(r.URL.Path, challengePath)
	if !ok || h.cfg.ACME.Directory == "" || !isToken(token) {
		return false
	}
	response, err := h.challenges.response(r.Context(), token)
	if err != nil || response == "" {
		return false
	}
	w.Header().Set("Content-Type", "application/octet-stream")
	// A client that is gone before the answer is no one's problem.
	_, _ = w.Write([]byte(response))
	return true
}

// isToken tells what an issuer could have made: base64url without padding, of at least 128 bits (RFC 8555 8.3).
func isToken(s string) bool {
	const letters = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_"
	return len(s) >= 22 && len(s) <= 512 && strings.Trim(s, letters) == ""
}
