package dockerapi

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"time"

	authorizationv1 "k8s.io/api/authorization/v1"
	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/internal/backoff"
)

// Caller is a client of the Kubernetes API with the rights of whoever uses Docker's. That of client-go would double the
// sidecar.
type Caller struct {
	// Name tells the execs of users apart.
	Name string
	// URL is that of the API, and Transport leads there.
	URL       string
	Transport http.RoundTripper
	// Dial opens a connection to it for HTTP/1.1, which can be upgraded.
	Dial func(context.Context) (net.Conn, error)
	// Namespaces are those whose pods the caller may list. They are asked for unless it may list those of all.
	Namespaces func(context.Context) ([]string, error)

	sidecar *sidecar // nil: a user, whom Transport and Dial authenticate
}

func (c Caller) header() (http.Header, error) {
	h := http.Header{"User-Agent": {"rookery-docker-socket"}}
	if c.sidecar == nil {
		return h, nil
	}
	return h, c.sidecar.authorize(h)
}

// open sends a request, with in as JSON unless that is nil. The caller closes the body of the answer.
func (c Caller) open(ctx context.Context, method, path string, in any) (*http.Response, error) {
	var body []byte
	header, err := c.header()
	if err == nil && in != nil {
		header.Set("Content-Type", "application/json")
		body, err = json.Marshal(in)
	}
	if err != nil {
		return nil, err
	}
	r, err := http.NewRequestWithContext(ctx, method, c.URL+path, bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	r.Header = header
	answer, err := c.Transport.RoundTrip(r)
	if err != nil || answer.StatusCode >= http.StatusMultipleChoices {
		return nil, refusalOf(answer, err)
	}
	return answer, nil
}

// refusalOf is the error of a request that has failed. answer is nil if there is none.
func refusalOf(answer *http.Response, err error) error {
	if answer == nil {
		return fail(http.StatusServiceUnavailable, "the cluster's API does not answer: %v", err)
	}
	defer answer.Body.Close()
	text, err := io.ReadAll(io.LimitReader(answer.Body, 64<<10))
	var status metav1.Status
	if err != nil || json.Unmarshal(text, &status) != nil || status.Message == "" {
		status.Message = strings.TrimSpace(answer.Status + " " + string(text))
	}
	return fail(answer.StatusCode, "%s", status.Message)
}

// call is a short request. It runs to its end, since the API logs an error for each that is abandoned, and Docker's
// client abandons many.
func (c Caller) call(ctx context.Context, method, path string, in, out any) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Minute)
	defer cancel()
	answer, err := c.open(ctx, method, path, in)
	if err != nil {
		return err
	}
	defer answer.Body.Close()
	return json.NewDecoder(answer.Body).Decode(out)
}

// right is something that RBAC may allow.
type right = authorizationv1.ResourceAttributes

func (c Caller) may(ctx context.Context, do right) (bool, error) {
	var review authorizationv1.SelfSubjectAccessReview
	review.Spec.ResourceAttributes = &do
	err := c.call(ctx, http.MethodPost, "/apis/authorization.k8s.io/v1/selfsubjectaccessreviews", review, &review)
	return review.Status.Allowed, err
}

// scopes are the parts of paths that select what the caller sees: namespaces, or "" for all.
func (c Caller) scopes(ctx context.Context) (all []string, _ error) {
	if everywhere, err := c.may(ctx, right{Verb: "list", Resource: "pods"}); err != nil || everywhere {
		return []string{""}, err
	}
	namespaces, err := c.Namespaces(ctx)
	if err == nil && len(namespaces) == 0 {
		err = fail(http.StatusForbidden, "%s may list pods in no namespace: ask an administrator for a role such as view", c.Name)
	}
	for _, name := range namespaces {
		all = append(all, "/namespaces/"+name)
	}
	return all, err
}

// follow calls done with the present state of a pod and with each later one, until that returns true or an error. It
// returns false once the pod is gone.
func (c Caller) follow(ctx context.Context, of *v1.Pod, done func(*v1.Pod) (bool, error)) (bool, error) {
	path := "/api/v1/namespaces/" + of.Namespace + "/pods?fieldSelector=metadata.name%3D" + of.Name
	for {
		var list v1.PodList // a socket may list pods, and not get one
		if err := c.call(ctx, http.MethodGet, path, nil, &list); err != nil || len(list.Items) == 0 || list.Items[0].UID != of.UID {
			return false, err
		}
		if is, err := done(&list.Items[0]); is || err != nil {
			return is, err
		}
		watch, err := c.open(ctx, http.MethodGet, path+"&watch=true&resourceVersion="+list.ResourceVersion, nil)
		if err != nil {
			return false, err
		}
		is, err := eachPod(watch.Body, done)
		if watch.Body.Close(); is || err != nil {
			return is, err
		}
		if !backoff.Sleep(ctx, settle) {
			return false, ctx.Err()
		}
	}
}

// eachPod reads a watch. It returns false when that ends in any way, and after a deletion: a new list tells the rest.
func eachPod(watch io.Reader, done func(*v1.Pod) (bool, error)) (bool, error) {
	for events := json.NewDecoder(watch); ; {
		var e struct {
			Type   string
			Object v1.Pod
		}
		if events.Decode(&e) != nil || e.Type == "ERROR" {
			return false, nil
		}
		if is, err := done(&e.Object); is || err != nil || e.Type == "DELETED" {
			return is, err
		}
	}
}

// awaitChange returns when a pod of a view has changed, or after a minute, in which a grant may have.
func (c Caller) awaitChange(ctx context.Context, v *view) error {
	var watches sync.WaitGroup
	defer watches.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	ended := make(chan error, len(v.versions))
	for scope, version := range v.versions {
		watches.Go(func() {
			watch, err := c.open(ctx, http.MethodGet, "/api/v1"+scope+"/pods?watch=true&timeoutSeconds=60&resourceVersion="+version, nil)
			if err == nil {
				defer watch.Body.Close()
				_, err = io.ReadFull(watch.Body, make([]byte, 1))
			}
			ended <- err
		})
	}
	if err := <-ended; !errors.Is(err, io.EOF) {
		return err
	}
	return nil
}
