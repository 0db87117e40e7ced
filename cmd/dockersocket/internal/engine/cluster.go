package engine

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"net/http"
	"time"

	"golang.org/x/sync/errgroup"
	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/compose"
)

// cluster is a client of the Kubernetes API. That of client-go would double the program.
type cluster struct {
	url     string
	client  *http.Client
	account fs.FS
	self    v1.ObjectReference // the sidecar's pod
}

func newCluster(address string, account fs.FS) (*cluster, error) {
	c := &cluster{url: address, account: account, self: v1.ObjectReference{APIVersion: "v1", Kind: "Pod"}}
	for name, into := range map[string]*string{
		"namespace": &c.self.Namespace, "name": &c.self.Name, "uid": (*string)(&c.self.UID),
	} {
		text, err := fs.ReadFile(account, name)
		if err != nil {
			return nil, fmt.Errorf("read the ServiceAccount: %w", err)
		}
		*into = string(text)
	}
	// Pings end the streams from a peer that has died.
	c.client = &http.Client{Transport: &http.Transport{
		DialTLSContext: c.dial, ForceAttemptHTTP2: true, ResponseHeaderTimeout: time.Minute, IdleConnTimeout: time.Minute,
		HTTP2: &http.HTTP2Config{SendPingTimeout: 15 * time.Second, PingTimeout: 10 * time.Second},
	}}
	return c, nil
}

// dial reads the CA each time, since it is rotated.
func (c *cluster) dial(ctx context.Context, protocol, address string) (net.Conn, error) {
	ca, err := fs.ReadFile(c.account, "ca.crt")
	if err != nil {
		return nil, err
	}
	config := &tls.Config{RootCAs: x509.NewCertPool(), NextProtos: []string{"h2", "http/1.1"}}
	if !config.RootCAs.AppendCertsFromPEM(ca) {
		return nil, errors.New("the ConfigMap kube-root-ca.crt has no certificate")
	}
	dialer := tls.Dialer{NetDialer: &net.Dialer{Timeout: 10 * time.Second}, Config: config}
	return dialer.DialContext(ctx, protocol, address)
}

// open sends a request, with in as JSON unless that is nil. The caller closes the answer.
func (c *cluster) open(ctx context.Context, method, path string, in any) (io.ReadCloser, error) {
	var body []byte
	token, err := fs.ReadFile(c.account, "token")
	if err == nil && in != nil {
		body, err = json.Marshal(in)
	}
	if err != nil {
		return nil, err
	}
	r, err := http.NewRequestWithContext(ctx, method, c.url+path, bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	r.Header.Set("Authorization", "Bearer "+string(token))
	r.Header.Set("User-Agent", "rookery-docker-socket")
	if r.Header.Set("Content-Type", "application/json"); method == http.MethodPatch {
		r.Header.Set("Content-Type", "application/merge-patch+json")
	}
	answer, err := c.client.Do(r)
	if err != nil {
		return nil, fail(http.StatusServiceUnavailable, "the cluster's API does not answer: %v", err)
	}
	if answer.StatusCode < http.StatusMultipleChoices {
		return answer.Body, nil
	}
	defer answer.Body.Close()
	var status metav1.Status
	if json.NewDecoder(answer.Body).Decode(&status) != nil {
		status.Message = answer.Status
	}
	return nil, fail(answer.StatusCode, "%s", status.Message)
}

func (c *cluster) call(ctx context.Context, method, path string, in, out any) error {
	body, err := c.open(ctx, method, path, in)
	if err != nil {
		return err
	}
	defer body.Close()
	return json.NewDecoder(body).Decode(out)
}

// scope is the part of a path that selects what the account may see: its namespace, or "" for all.
func (c *cluster) scope(ctx context.Context) (string, error) {
	var review struct{ Status struct{ Allowed bool } }
	err := c.call(ctx, http.MethodPost, "/apis/authorization.k8s.io/v1/selfsubjectaccessreviews",
		json.RawMessage(`{"spec": {"resourceAttributes": {"verb": "list", "resource": "pods"}}}`), &review)
	if err != nil || review.Status.Allowed {
		return "", err
	}
	return "/namespaces/" + c.self.Namespace, nil
}

// objects are all that containers are derived from.
type objects struct {
	pods      v1.PodList
	services  v1.ServiceList
	records   v1.ConfigMapList
	workloads [3]struct{ Items []workload }
}

// workload is a Deployment, a DaemonSet or a Job.
type workload struct {
	metav1.ObjectMeta `json:"metadata"`
	Spec              struct{ Template v1.PodTemplateSpec }
}

func (c *cluster) read(ctx context.Context, scope string) (*objects, error) {
	const ofProjects = "?labelSelector=" + compose.ProjectLabel
	o := &objects{}
	var g errgroup.Group
	list := func(group, resource string, into any) {
		g.Go(func() error { return c.call(ctx, http.MethodGet, group+scope+"/"+resource, nil, into) })
	}
	list("/api/v1", "pods", &o.pods)
	list("/api/v1", "services"+ofProjects, &o.services)
	list("/api/v1", "configmaps?fieldSelector=metadata.name%3D"+compose.RecordName, &o.records)
	list("/apis/apps/v1", "deployments"+ofProjects, &o.workloads[0])
	list("/apis/apps/v1", "daemonsets"+ofProjects, &o.workloads[1])
	list("/apis/batch/v1", "jobs"+ofProjects, &o.workloads[2])
	return o, g.Wait()
}

// warn records an Event of the sidecar's pod.
func (c *cluster) warn(ctx context.Context, message string) error {
	now := metav1.Now()
	return c.call(ctx, http.MethodPost, "/api/v1/namespaces/"+c.self.Namespace+"/events", v1.Event{
		ObjectMeta: metav1.ObjectMeta{GenerateName: c.self.Name + "-"}, InvolvedObject: c.self,
		Type: v1.EventTypeWarning, Reason: "DockerRequestRefused", Message: message,
		Source: v1.EventSource{Component: "docker-socket"}, FirstTimestamp: now, LastTimestamp: now, Count: 1,
	}, &struct{}{})
}
